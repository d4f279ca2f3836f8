//go:build requirements

package docs

// Only the tests in testdata/shop import these packages. go mod tidy does not look there, and would
// drop their modules.
import (
	_ "github.com/danielgtaylor/huma/v2/adapters/humago"
	_ "github.com/zeromicro/go-zero/rest"
)
