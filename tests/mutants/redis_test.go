package mutants

var redisMutants = []mutant{}
