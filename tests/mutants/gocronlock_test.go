package mutants

var gocronlockMutants = []mutant{
	{
		"a shortened interval stops a job without a warning",
		[]edit{{"contrib/gocronlock/locker.go", "refusal.RetryAfter > l.interval", "false"}},
		test{pkg: "contrib/gocronlock", name: "TestLocker_ShortenedIntervalIsLogged"},
	},
	{
		"a change from daily to hourly is not logged",
		[]edit{{"contrib/gocronlock/locker.go", "refusal.RetryAfter > l.interval", "refusal.RetryAfter > 100*l.interval"}},
		test{pkg: "contrib/gocronlock", name: "TestLocker_UsualShorteningsAreLogged/daily_to_hourly"},
	},
	{
		"an unchanged interval is logged as shortened",
		[]edit{{"contrib/gocronlock/locker.go", " && refusal.RetryAfter > l.interval", ""}},
		test{pkg: "contrib/gocronlock", name: "TestLocker_OrdinarySkipsAreNotLogged/unchanged_interval"},
	},
	{
		"the log says to release the key of a running job",
		[]edit{{"contrib/gocronlock/locker.go", " && refusal.Completed", ""}},
		test{pkg: "contrib/gocronlock", name: "TestLocker_OrdinarySkipsAreNotLogged/running_job_with_a_long_TTL"},
	},
	{
		"a default WithMaxHold makes an elector skip runs",
		[]edit{{"contrib/gocronlock/elector.go", "core.WithMaxHold(core.Forever)", ""}},
		test{pkg: "contrib/gocronlock", name: "TestElector_IgnoresTheDefaultMaxHold"},
	},
	{
		"an elector ignores its own WithMaxHold",
		[]edit{{"contrib/gocronlock/elector.go", "append([]core.Option{core.WithMaxHold(core.Forever)}, opts...)", "append(opts, core.WithMaxHold(core.Forever))"}},
		test{pkg: "contrib/gocronlock", name: "TestElector_MaxHoldKeepsTheKeyForARun"},
	},
}
