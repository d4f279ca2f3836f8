package admit

import (
	"slices"
	"strings"

	"github.com/latchkit/latchkit/core"
)

// WithName returns options with [core.WithName] before them, so that the user's own name wins. An
// empty name adds nothing, which leaves the engine's default in effect.
func WithName(name string, options []core.Option) []core.Option {
	if name == "" {
		return options
	}
	return append([]core.Option{core.WithName(name)}, options...)
}

// JoinNames returns the lock name of a joined key from those of its parts, which it may overwrite. A
// part without a name is left out.
func JoinNames(names []string) string {
	return strings.Join(slices.DeleteFunc(names, func(name string) bool { return name == "" }), ",")
}

// optionsFor returns the options for each Acquire of an operation.
func (g *Guard) optionsFor(operation string) []core.Option {
	if options, ok := g.AcquireByOperation[operation]; ok {
		return options
	}
	return g.Acquire
}
