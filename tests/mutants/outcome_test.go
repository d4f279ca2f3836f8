package mutants

import "testing"

func TestOutcomes(t *testing.T) {
	if !*runsTests {
		t.Skip("it builds test binaries, so only make mutants runs it")
	}

	const pkg = "tests/mutants/testdata/subject"
	for name, c := range map[string]struct {
		test  test
		edits []edit
		want  outcome
	}{
		"a pass":          {test{pkg: pkg, name: "TestPasses"}, nil, passed},
		"a failure":       {test{pkg: pkg, name: "TestFails"}, nil, failed},
		"a crash":         {test{pkg: pkg, name: "TestCrashes"}, nil, failed},
		"another failure": {test{pkg: pkg, name: "TestFails", report: "a lost lease"}, nil, failedOtherwise},
		"a skip":          {test{pkg: pkg, name: "TestSkips"}, nil, skipped},
		"a time-out":      {test{pkg: pkg, name: "TestHangs", flags: "-timeout=100ms"}, nil, timedOut},
		"a renamed test":  {test{pkg: pkg, name: "TestFails/renamed"}, nil, notRun},
		"a build error":   {test{pkg: pkg, name: "TestFails"}, []edit{{pkg + "/subject_test.go", "t.Error", "t.Unknown"}}, notRun},
	} {
		t.Run(name, func(t *testing.T) {
			if got, output := c.test.run(t, writeOverlay(t, c.edits)); got != c.want {
				t.Errorf("got %q, want %q:\n%s", got, c.want, output)
			}
		})
	}
}
