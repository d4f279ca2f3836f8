package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// scenario is one group of measurements, and one section of the results.
type scenario struct {
	name    string
	run     func(*bench)
	timeout time.Duration // for each round
	pinned  bool          // the client and the server share one CPU
	optIn   bool          // it runs only if -only names it
	offPage bool          // its tables are only in table.txt
}

var scenarios = []scenario{
	{name: "request", run: requests, timeout: time.Minute},
	{name: "free", run: freeKeys, timeout: time.Minute},
	{name: "distant", run: distantRedis, timeout: time.Minute},
	{name: "contended", run: contendedKey, timeout: 2 * time.Minute},
	{name: "handoff", run: handOff, timeout: time.Minute, offPage: true},
	{name: "redlock", run: redLock, timeout: time.Minute},
	{name: "middleware", run: middleware, timeout: time.Minute, pinned: true},
	{name: "duplicates", run: duplicates, timeout: time.Minute, offPage: true},
	{name: "sqllock", run: sqlCost, timeout: time.Minute},
	{name: "postgres", run: postgresLocks, timeout: time.Minute},
	{name: "managed", run: managedPostgres, timeout: 2 * time.Minute},
	{name: "leases", run: heldLeases, timeout: time.Minute, offPage: true},
	{name: "waiters", run: idleWaiters, timeout: time.Minute, offPage: true},
	{name: "bodies", run: waitingBodies, timeout: time.Minute, offPage: true},
	{name: "scaling", run: scaling, timeout: 2 * time.Minute, offPage: true},
	{name: "shards", run: shards, timeout: time.Minute},
	{name: "soak", run: soak, timeout: 7 * time.Minute, optIn: true, offPage: true},
}

// options are the flags that a scenario's process gets too.
type options struct {
	Scenario   string
	Rounds     int
	ProfileDir string
}

func main() {
	var opts options
	only := flag.String("only", "", "comma-separated `scenarios` to run; all but soak if empty")
	flag.IntVar(&opts.Rounds, "rounds", 5, "how often each measurement is repeated")
	flag.StringVar(&opts.ProfileDir, "profile", "", "`folder` for a CPU profile of each measurement's last round")
	results := flag.String("results", "results", "`folder` for table.txt, bench.txt and the chart")
	pages := flag.String("page", defaultPages, "comma-separated Markdown `files` whose tables are replaced; none if empty")
	draw := flag.Bool("draw", false, "only draw the chart again from bench.txt")
	role := flag.String("role", "", "internal: the role of a child process")
	flag.Parse()

	var err error
	switch {
	case *role != "":
		runChild(*role, flag.Arg(0))
	case *draw:
		err = drawCharts(*results)
	default:
		err = runAll(*only, opts, newOutput(*results, *pages))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// runAll runs the selected scenarios one after the other. One that fails keeps its earlier results,
// and does not stop the others.
func runAll(only string, opts options, out output) error {
	selected, err := selectScenarios(only)
	if err != nil {
		return err
	}
	if opts.Rounds < 1 {
		return fmt.Errorf("-rounds %d: must be 1 or more", opts.Rounds)
	}

	began := time.Now()
	note, err := out.publishMachine(describeMachine(opts.Rounds), only != "")
	if err != nil {
		return err
	}

	var failures []error
	for _, s := range selected {
		r, err := runInOwnProcess(s, opts)
		if err == nil {
			r.Tables += note
			err = out.publish(s.name, r)
		}
		if err != nil {
			failures = append(failures, fmt.Errorf("scenario %s: %w", s.name, err))
		}
	}

	fmt.Printf("%.0f s in total\n", time.Since(began).Seconds())
	return errors.Join(append(failures, drawCharts(out.dir))...)
}

func selectScenarios(only string) ([]scenario, error) {
	if only == "" {
		return slices.DeleteFunc(slices.Clone(scenarios), func(s scenario) bool { return s.optIn }), nil
	}

	var selected []scenario
	for name := range strings.SplitSeq(only, ",") {
		s, err := findScenario(name)
		if err != nil {
			return nil, err
		}
		selected = append(selected, s)
	}
	return selected, nil
}

func findScenario(name string) (scenario, error) {
	var names []string
	for _, s := range scenarios {
		if s.name == name {
			return s, nil
		}
		names = append(names, s.name)
	}
	return scenario{}, fmt.Errorf("unknown scenario %q: must be one of %s", name, strings.Join(names, ", "))
}

// runInOwnProcess gives a scenario a fresh heap, and keeps a library whose waiters never wake up
// from hanging the whole run.
func runInOwnProcess(s scenario, opts options) (r report, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), s.timeout*time.Duration(opts.Rounds))
	defer cancel()

	opts.Scenario = s.name
	argv := childCommand(scenarioRole, opts)
	if taskset, err := exec.LookPath("taskset"); s.pinned && err == nil {
		argv = append([]string{taskset, "-c", "0"}, argv...)
	}

	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stderr = os.Stderr
	text, err := cmd.Output()
	if err != nil {
		return r, err
	}
	return r, json.Unmarshal(text, &r)
}

// runScenario is the main function of a scenario's process.
func runScenario(opts options) report {
	s, err := findScenario(opts.Scenario)
	check(err)

	b := &bench{host: &host{}, options: opts}
	defer b.close()
	s.run(b)
	return b.report
}

// check ends the process's scenario after an error, because its figures would mean nothing.
func check(err error) {
	if err != nil {
		panic(err)
	}
}
