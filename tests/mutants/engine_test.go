package mutants

var engineMutants = []mutant{}
