package compat

import (
	"flag"
	"fmt"
	"slices"
	"testing"
)

var allReleases = flag.Bool("releases.all", false, "run the processes of every release side by side with today's")

// releases are the commits that count as released, oldest first.
var releases = []release{
	{commit: "95b3d6e48e7e4d9662c7e88368a6588603b13602", firstWith: []feature{redisFormat1}},
	{commit: "48eb7b77786d2e1442e2b93cb895e9c703afd9f2", firstWith: []feature{redisFormat2}},
	{commit: "4813fa4daeeea59f623cdca6ea17e479bf6acbbd", firstWith: []feature{sqlFormat1, nestedModules}},
	{commit: "c5a0f0f6f9761d4634483581531938852980ada2", firstWith: []feature{transferTokens}},
	{commit: "7463b3cba197ee1a4b6cd98b607ed8a62c9928f5", firstWith: []feature{pglockFormat1}},
	{commit: "fecf0c8a53c82e587f0897b5e5ece0f605403f88"},
	{commit: "c3dd3d981b15da2ca74adca720ceaa0bc32fffc0"},
	{commit: "f1d1ab47ac13e0d00e383d6663db49a9de5e41d9", firstWith: []feature{paddingByPages}},
	{commit: "6563f62437b2c1fbd3f0dc4379096f19a607d65f", firstWith: []feature{paddingByRows}},
	{commit: "29d25e8d6acaf9c3538911b425ee3c3b9cd94790"},
	{commit: "11008e02e836e45d6397d081369afec4ca39e768"},
	{commit: "15011307410eff64b6d0cff5703496e3c975c413"},
	{commit: "53c691c01f8dbb69ddaf9cbbe40ac6f4dd7e7ae1"},
	{commit: "2dd93a69adb7684a350fb5c441b998ae6a2b69a5"},
	{commit: "8f4437674154b17ec8bc08be53b549d87af691ba"},
	{commit: "92088b09d02625447c78ffc18197e45ceefc354c"},
	{commit: "7a7bc7b2f138155917684b775d50108c968171b5"},
	{commit: "7634dd76dffaae392d8b1eb4300f9bb88fee4483"},
	{commit: "1fcbf13975cd66b0fc141557bbfe8772ce124d67"},
	{commit: "4dd599a6ee0bfdb2c8628b23a6b7b14ed8232b22"},
	{commit: "db98b36de07d54d3c068bfaeb0a0222c94138704"},
	{commit: "40075cbe944ef43aef091af03addb8265a3086a8"},
	{commit: "335465fd5cbefcbf1a7ba90f7372cae082386950"},
	{commit: "2aca982ab01aca2cca21ad2da1e510303f594ce5"},
	{commit: "a876785921852cf95792d43bca11c61bc085977d"},
	{commit: "95135baba21659638ec5def1a3cf46eebb093198"},
}

type release struct {
	commit    string
	firstWith []feature // what no earlier release has
}

// A feature is a stored format, or another part that the tests must know the first release of.
type feature string

const (
	redisFormat1   feature = "Redis format 1"
	redisFormat2   feature = "Redis format 2"
	sqlFormat1     feature = "format 1 of sqllock's table"
	pglockFormat1  feature = "format 1 of pglock's table"
	paddingByPages feature = "empty pages in pglock's table"
	paddingByRows  feature = "padding rows in pglock's table"
	transferTokens feature = "transfer tokens"
	nestedModules  feature = "nested modules that can be installed"
)

var (
	compatibleReleases = since(redisFormat2) // all promises of RELEASE.md hold for these
	nestedReleases     = since(nestedModules)
	sqlReleases        = since(sqlFormat1)
	transferReleases   = since(transferTokens)
	pglockReleases     = since(pglockFormat1)
)

// since returns the first release with f, and all later ones.
func since(f feature) []release {
	first := slices.IndexFunc(releases, func(r release) bool { return slices.Contains(r.firstWith, f) })
	if first < 0 {
		panic(fmt.Sprintf("no release is the first with %s", f))
	}
	return releases[first:]
}

// firstWith returns the commit of the first release with f.
func firstWith(f feature) string { return since(f)[0].commit }

// sideBySide returns those of list whose processes run beside today's. Each costs several builds, so
// without -releases.all they are only the first with each feature, and the newest two.
func sideBySide(list []release) []release {
	if *allReleases {
		return list
	}

	var selected []release
	for i, r := range list {
		if isNewest := i >= len(list)-2; isNewest || len(r.firstWith) > 0 {
			selected = append(selected, r)
		}
	}
	return selected
}

// since and sideBySide rely on the order.
func TestReleases_AreInOrder(t *testing.T) {
	t.Parallel()

	for i, later := range releases[1:] {
		earlier := releases[i]
		requireCommit(t, earlier.commit)
		requireCommit(t, later.commit)

		_, err := tryRun(repository(t), nil, "git", "merge-base", "--is-ancestor", earlier.commit, later.commit+"^")
		if err != nil {
			t.Errorf("%.7s is listed before %.7s, but is not its ancestor: %v", earlier.commit, later.commit, err)
		}
	}
}
