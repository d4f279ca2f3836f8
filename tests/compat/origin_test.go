package compat

import (
	"bytes"
	"fmt"
	"path/filepath"
	"testing"

	"golang.org/x/mod/module"
	modzip "golang.org/x/mod/zip"
)

// An origin is a local git repository that stands in for the one on GitHub.
type origin struct{ dir string }

// publish returns a clone of the repository whose main branch has the working tree, including
// uncommitted changes, on top of HEAD.
func publish(t *testing.T) origin {
	t.Helper()

	o := origin{t.TempDir()}
	head := run(t, repository(t), nil, "git", "rev-parse", "HEAD")
	run(t, o.dir, nil, "git", "clone", "--quiet", "--shared", "--no-checkout", repository(t), ".")
	run(t, o.dir, nil, "git", "symbolic-ref", "HEAD", "refs/heads/main")
	run(t, o.dir, nil, "git", "update-ref", "refs/heads/main", head)
	run(t, o.dir, nil, "git", "read-tree", head)

	run(t, o.dir, nil, "git", "--work-tree", repository(t), "add", "--all")
	tree := run(t, o.dir, nil, "git", "write-tree")
	commit := run(t, o.dir, nil, "git", "-c", "user.name=test", "-c", "user.email=test@example.com",
		"commit-tree", "--no-gpg-sign", "-p", head, "-m", "Working tree", tree)
	run(t, o.dir, nil, "git", "update-ref", "refs/heads/main", commit)
	return o
}

// gitEnv returns the environment in which the go command fetches latchkit from the origin.
func (o origin) gitEnv() []string {
	return []string{
		"GONOPROXY=" + rootModule,
		"GIT_CONFIG_COUNT=1",
		"GIT_CONFIG_KEY_0=url.file://" + o.dir + ".insteadOf",
		"GIT_CONFIG_VALUE_0=https://" + rootModule,
	}
}

// writeProxy returns a directory that serves the modules as a module proxy would, in the versions
// that resolved has selected.
func (o origin) writeProxy(t *testing.T, resolved *user, modules []publishedModule) string {
	t.Helper()

	proxy := t.TempDir()
	serve := func(m publishedModule, version string) {
		revision := version
		if module.IsPseudoVersion(version) {
			revision, _ = module.PseudoVersionRev(version) // cannot fail for a pseudo-version
		}

		var archive bytes.Buffer
		subdir := filepath.ToSlash(m.dir)
		if subdir == "." {
			subdir = ""
		}
		if err := modzip.CreateFromVCS(&archive, module.Version{Path: m.path, Version: version}, o.dir, revision, subdir); err != nil {
			t.Fatal(err)
		}

		base := filepath.Join(proxy, m.path, "@v", version)
		writeFile(t, base+".zip", archive.String())
		writeFile(t, base+".mod", run(t, o.dir, nil, "git", "show", revision+":./"+m.dir+"/go.mod")+"\n")
		writeFile(t, base+".info", fmt.Sprintf(`{"Version": %q}`, version))
	}

	served := map[string]bool{}
	for _, m := range modules {
		version := resolved.download(t, m.path).Version
		serve(m, version)
		writeFile(t, filepath.Join(proxy, m.path, "@v", "list"), "")
		writeFile(t, filepath.Join(proxy, m.path, "@latest"), fmt.Sprintf(`{"Version": %q}`, version))

		if m.path != rootModule && !served[m.requiredRoot(t)] {
			served[m.requiredRoot(t)] = true
			serve(modules[0], m.requiredRoot(t))
		}
	}
	return proxy
}
