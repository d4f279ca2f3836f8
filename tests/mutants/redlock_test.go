package mutants

var redlockMutants = []mutant{}
