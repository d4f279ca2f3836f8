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

// forEachRelease runs test in parallel with the files of each release.
func forEachRelease(t *testing.T, list []release, test func(t *testing.T, releaseDir string)) {
	t.Helper()

	for _, r := range list {
		t.Run(r.commit[:7], func(t *testing.T) {
			t.Parallel()
			test(t, extract(t, r.commit))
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

	parent := filepath.Join(cacheDir(t), "releases")
	dir := filepath.Join(parent, commit)
	if exists(dir) {
		return dir
	}

	if err := os.MkdirAll(parent, 0o750); err != nil {
		t.Fatal(err)
	}
	partial, err := os.MkdirTemp(parent, "partial-")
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
