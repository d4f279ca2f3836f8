package mutants

var memoryMutants = []mutant{}
