package compat

import (
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
)

// TestAPI_OnlyGrows compares the packages of the root module and of the nested modules.
func TestAPI_OnlyGrows(t *testing.T) {
	t.Parallel()

	forEachRelease(t, compatibleReleases, func(t *testing.T, releaseDir string) {
		for _, change := range incompatibleChanges(t, releaseDir, repository(t)) {
			t.Errorf("incompatible with the release: %s", change)
		}
	})
}

// TestAPI_SinceFormat1Release allows exactly the differences that docs/upgrading.md lists.
func TestAPI_SinceFormat1Release(t *testing.T) {
	t.Parallel()

	changes := incompatibleChanges(t, extract(t, firstWith(redisFormat1)), repository(t))
	documented := documentedDifferences(t)

	var changed []string
	for _, change := range changes {
		name, _, _ := strings.Cut(strings.NewReplacer("(*", "", ")", "").Replace(change), ":")
		changed = append(changed, name)
		if !slices.Contains(documented, name) {
			t.Errorf("not listed in docs/upgrading.md: %s", change)
		}
	}
	for _, name := range documented {
		if !slices.Contains(changed, name) {
			t.Errorf("docs/upgrading.md lists %s, which has not changed", name)
		}
	}
}

// documentedDifferences returns the names in the first column of the table of API differences.
func documentedDifferences(t *testing.T) []string {
	t.Helper()

	_, section, _ := strings.Cut(readFile(t, "../../docs/upgrading.md"), "\n### API differences\n")
	section, _, _ = strings.Cut(section, "\n#")

	var names []string
	for line := range strings.Lines(section) {
		if cells := strings.Split(line, "|"); len(cells) > 2 {
			names = append(names, qualifiedName.FindAllString(cells[1], -1)...)
		}
	}
	return names
}

// incompatibleChanges returns what apidiff reports as incompatible between two versions of the
// repository, as sorted lines of the form "core.Name: removed".
func incompatibleChanges(t *testing.T, oldDir, newDir string) []string {
	t.Helper()

	oldTree, newTree := loadTrees(t, oldDir, newDir)
	published := publicPackages(t, oldDir)
	if len(published) == 0 {
		t.Fatalf("%s has no packages", oldDir)
	}

	var changes []string
	for _, importPath := range published {
		oldPackage, err := oldTree.Import(importPath)
		if err != nil {
			t.Fatal(err)
		}
		newPackage, err := newTree.Import(importPath)
		if err != nil {
			t.Fatal(err)
		}

		messages := append(diffPackages(oldPackage, newPackage), diffAliasedTypes(oldPackage, newPackage)...)
		for _, message := range messages {
			changes = append(changes, strings.TrimPrefix(importPath, rootModule+"/")+"."+message)
		}
	}

	slices.Sort(changes)
	return slices.Compact(changes)
}

// diffPackages returns apidiff's messages about changes that can break a program.
func diffPackages(oldPackage, newPackage *types.Package) []string {
	var messages []string
	for _, change := range apidiff.Changes(oldPackage, newPackage).Changes {
		if !change.Compatible && !isPromotedFromInternal(change.Message) && !isMoveOnly(change.Message) {
			messages = append(messages, change.Message)
		}
	}
	return messages
}

// diffAliasedTypes compares the fields and methods of the types that a package exports under an
// alias, in either version. apidiff compares a type of another package by its name only.
func diffAliasedTypes(oldPackage, newPackage *types.Package) []string {
	var messages []string
	for _, name := range oldPackage.Scope().Names() {
		oldType, newType := definition(oldPackage, name), definition(newPackage, name)
		if oldType == nil || newType == nil || oldType.Name() != newType.Name() {
			continue // diffPackages reports a type that was removed or renamed
		}
		if oldType.Pkg() == oldPackage && newType.Pkg() == newPackage {
			continue
		}

		for _, message := range diffPackages(oldType.Pkg(), newType.Pkg()) {
			if subject(message) == oldType.Name() {
				messages = append(messages, message)
			}
		}
	}
	return messages
}

// definition returns the defined type behind an exported name, or nil if there is none.
func definition(pkg *types.Package, name string) *types.TypeName {
	typeName, isType := pkg.Scope().Lookup(name).(*types.TypeName)
	if !isType || !typeName.Exported() {
		return nil
	}

	named, isNamed := types.Unalias(typeName.Type()).(*types.Named)
	if !isNamed || named.Obj().Pkg() == nil {
		return nil
	}
	return named.Obj()
}

var (
	qualifiedName = regexp.MustCompile(`\w+(\.\w+)+`)
	identifier    = regexp.MustCompile(`\w+`)
	ourQualifier  = regexp.MustCompile(regexp.QuoteMeta(rootModule) + `/[\w/]+\.`)
)

// subject returns the top-level name that a message is about: T for "(*T).M: removed".
func subject(message string) string { return identifier.FindString(message) }

// isPromotedFromInternal reports whether a message is about a method that an unexported struct gets
// from an embedded internal type. apidiff reaches the adapters' configuration through their Option
// types, but a program has no way to call its methods.
func isPromotedFromInternal(message string) bool {
	return strings.HasPrefix(message, rootModule+"/internal/")
}

// isMoveOnly reports whether a message says only that a type is now defined in another of our
// packages. The alias that stays behind is checked by diffAliasedTypes.
func isMoveOnly(message string) bool {
	_, change, found := strings.Cut(ourQualifier.ReplaceAllString(message, ""), ": changed from ")
	from, to, _ := strings.Cut(change, " to ")
	return found && from == to
}
