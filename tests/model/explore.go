package model

// Violation is a trace that violates an invariant.
type Violation struct {
	Invariant string
	Trace     []string // the actions from the initial state
}

// Explore visits the reachable states breadth first, up to maxStates. It returns their number,
// whether that was all of them, and the shortest violation or nil.
func Explore(r Rules, maxStates int) (states int, all bool, violation *Violation) {
	type visit struct {
		from   int32
		action string
	}

	first := r.start()
	seen := map[key]struct{}{first.key(r.Nodes): {}}
	queue, visits := []state{first}, []visit{{from: -1}}

	for at := 0; at < len(queue); at++ {
		if len(queue) > maxStates {
			return len(queue), false, nil
		}
		r.steps(queue[at], func(s state, action, violated string) {
			if violation != nil {
				return
			}
			k := s.key(r.Nodes)
			if _, known := seen[k]; known && violated == "" {
				return
			}

			seen[k] = struct{}{}
			queue, visits = append(queue, s), append(visits, visit{int32(at), action})
			if violated != "" {
				violation = &Violation{Invariant: violated}
				for i := int32(len(visits) - 1); i > 0; i = visits[i].from {
					violation.Trace = append([]string{visits[i].action}, violation.Trace...)
				}
			}
		})
		if violation != nil {
			return len(queue), false, violation
		}
	}
	return len(queue), true, nil
}
