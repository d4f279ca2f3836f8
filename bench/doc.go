// Command bench measures latchkit beside other lock libraries and the bare Redis commands, on real
// servers that it starts. README.md describes the method. It and docs/performance.md show the results.
//
//	go run . [-only free,distant] [-rounds n] [-profile dir]
//
// It prints the tables, and replaces the sections of the scenarios that ran in those pages,
// results/table.txt and results/bench.txt. It then draws the chart from bench.txt; -draw
// does only that. With -only, a machine, version or number of rounds that differs from the last full
// run is noted in those sections.
package main
