package mutants

var admissionMutants = []mutant{}
