package mutants

var pglockMutants = []mutant{}
