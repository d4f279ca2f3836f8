package compat

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const rootModule = "github.com/latchkit/latchkit"

// The commits that count as released. Their names say what they introduced.
const (
	format1Release = "95b3d6e48e7e4d9662c7e88368a6588603b13602"
	format2Release = "48eb7b77786d2e1442e2b93cb895e9c703afd9f2"

	sqlFormat1Release = "4813fa4daeeea59f623cdca6ea17e479bf6acbbd"

	// transferRelease has Redis format 2 and SQL format 1.
	transferRelease = "c5a0f0f6f9761d4634483581531938852980ada2"

	// pglockRelease has these formats too, and format 1 of pglock's table.
	pglockRelease = "7463b3cba197ee1a4b6cd98b607ed8a62c9928f5"

	// lockNamesRelease has the same formats as pglockRelease.
	lockNamesRelease = "fecf0c8a53c82e587f0897b5e5ece0f605403f88"

	// maxMemoryRelease has the same formats too.
	maxMemoryRelease = "c3dd3d981b15da2ca74adca720ceaa0bc32fffc0"

	// emptyPagesRelease has the same formats too. It pads pglock's table with empty pages.
	emptyPagesRelease = "f1d1ab47ac13e0d00e383d6663db49a9de5e41d9"

	// paddingRowsRelease has the same formats too. It pads that table with rows that stay.
	paddingRowsRelease = "6563f62437b2c1fbd3f0dc4379096f19a607d65f"

	// panicGuardsRelease has the same formats too.
	panicGuardsRelease = "29d25e8d6acaf9c3538911b425ee3c3b9cd94790"

	// ginChainRelease has the same formats too: Redis 2, SQL 1 and pglock's table 1.
	ginChainRelease = "11008e02e836e45d6397d081369afec4ca39e768"

	// degradedFenceRelease adds FenceAllowDegraded, and has the same formats too.
	degradedFenceRelease = "15011307410eff64b6d0cff5703496e3c975c413"

	// checkoutRelease adds examples/checkout, and has the same formats too.
	checkoutRelease = "53c691c01f8dbb69ddaf9cbbe40ac6f4dd7e7ae1"

	// spentTokenRelease frees the order of a spent card token in examples/checkout, and has the same formats too.
	spentTokenRelease = "2dd93a69adb7684a350fb5c441b998ae6a2b69a5"

	// stuckLocksRelease reports stuck locks and failing RedLock nodes, and has the same formats too.
	stuckLocksRelease = "8f4437674154b17ec8bc08be53b549d87af691ba"

	// errorOfRelease adds ErrorOf to the RPC adapters, and has the same formats too.
	errorOfRelease = "92088b09d02625447c78ffc18197e45ceefc354c"

	// examplesRelease corrects the Examples, and has the same formats too.
	examplesRelease = "7a7bc7b2f138155917684b775d50108c968171b5"

	// copiedStringsRelease copies the strings that the engine keeps, and has the same formats too.
	copiedStringsRelease = "7634dd76dffaae392d8b1eb4300f9bb88fee4483"

	// lateCompletionsRelease stores the late completions of pglock in an overload, and has the same formats too.
	lateCompletionsRelease = "1fcbf13975cd66b0fc141557bbfe8772ce124d67"

	// laggingNodesRelease waits in RedLock's Close for the nodes that lag behind, and has the same formats too.
	laggingNodesRelease = "4dd599a6ee0bfdb2c8628b23a6b7b14ed8232b22"

	// typeCaseRelease reads JSON and XML bodies whatever the letter case of their type, and has the same formats too.
	typeCaseRelease = "db98b36de07d54d3c068bfaeb0a0222c94138704"

	// xmlInJSONRelease rejects XML inside a JSON body that has an XML type, and has the same formats too.
	xmlInJSONRelease = "40075cbe944ef43aef091af03addb8265a3086a8"
)

// compatibleReleases are the releases for which all promises of RELEASE.md hold.
var compatibleReleases = []string{format2Release, sqlFormat1Release, transferRelease, pglockRelease, lockNamesRelease, maxMemoryRelease, emptyPagesRelease, paddingRowsRelease, panicGuardsRelease, ginChainRelease, degradedFenceRelease, checkoutRelease, spentTokenRelease, stuckLocksRelease, errorOfRelease, examplesRelease, copiedStringsRelease, lateCompletionsRelease, laggingNodesRelease, typeCaseRelease, xmlInJSONRelease}

// forEachRelease runs test in parallel with the files of each release.
func forEachRelease(t *testing.T, releases []string, test func(t *testing.T, releaseDir string)) {
	t.Helper()

	for _, commit := range releases {
		t.Run(commit[:7], func(t *testing.T) {
			t.Parallel()
			test(t, extract(t, commit))
		})
	}
}

// repository returns the absolute path of the checkout under test.
func repository(t *testing.T) string {
	t.Helper()

	dir, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// requireCommit skips the test if the git history does not have the commit.
func requireCommit(t *testing.T, commit string) {
	t.Helper()

	_, err := tryRun(repository(t), nil, "git", "cat-file", "-e", commit+"^{commit}")
	if err == nil {
		return
	}

	problem := fmt.Sprintf("commit %.7s is not in the git history; use a full clone, or run git fetch --unshallow", commit)
	if os.Getenv("LATCHKIT_REQUIRE_HISTORY") != "" {
		t.Fatalf("LATCHKIT_REQUIRE_HISTORY is set, but %s: %v", problem, err)
	}
	fmt.Fprintf(os.Stderr, "SKIPPED %s: %s\n", t.Name(), problem)
	t.Skip(problem)
}

// extract returns a directory with the files of a commit. Callers must not change it.
//
// The directory is kept between runs, because Go's build cache is keyed by the path of a package.
func extract(t *testing.T, commit string) string {
	t.Helper()
	requireCommit(t, commit)

	releases := filepath.Join(cacheDir(t), "releases")
	dir := filepath.Join(releases, commit)
	if exists(dir) {
		return dir
	}

	if err := os.MkdirAll(releases, 0o750); err != nil {
		t.Fatal(err)
	}
	partial, err := os.MkdirTemp(releases, "partial-")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(partial)

	archive := filepath.Join(t.TempDir(), "release.tar")
	run(t, repository(t), nil, "git", "archive", "--output", archive, commit)
	run(t, partial, nil, "tar", "-xf", archive)

	// The rename fails if a parallel test has extracted the same commit first.
	if err := os.Rename(partial, dir); err != nil && !exists(dir) {
		t.Fatal(err)
	}
	return dir
}

// cacheDir returns the directory that the scripts in internal/tools also cache in.
func cacheDir(t *testing.T) string {
	t.Helper()

	if dir := os.Getenv("LATCHKIT_CACHE"); dir != "" {
		return dir
	}
	dir, err := os.UserCacheDir()
	if err != nil {
		return t.TempDir()
	}
	return filepath.Join(dir, "latchkit")
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// run is like tryRun, but fails the test if the command fails.
func run(t *testing.T, dir string, env []string, name string, args ...string) string {
	t.Helper()

	out, err := tryRun(dir, env, name, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// tryRun runs a command in dir with additional environment variables, and returns its standard
// output without surrounding white space. The error includes its standard error.
func tryRun(dir string, env []string, name string, args ...string) (string, error) {
	var stdout, stderr bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), env...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr

	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, &stderr)
	}
	return strings.TrimSpace(stdout.String()), nil
}
