package mutants

var sqllockMutants = []mutant{}
