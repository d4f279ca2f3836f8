package fiberlock

import (
	"testing"

	"github.com/gofiber/fiber/v3"
	"github.com/valyala/fasthttp"
)

// hasStatus reads a private field of fasthttp, which a release may rename.
func TestHasStatus_TellsAnExplicit200(t *testing.T) {
	var response fasthttp.Response
	if hasStatus(&response) {
		t.Error("a new response has a status, want none")
	}

	response.SetStatusCode(fiber.StatusOK)
	if !hasStatus(&response) {
		t.Error("a response has no status after SetStatusCode(200); check fasthttp's field statusCode")
	}
}
