package mutants

var fallbackMutants = []mutant{}
