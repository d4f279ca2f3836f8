package fiberlock

import (
	"crypto/tls"
	"errors"
	"net"
	"syscall"

	"github.com/gofiber/fiber/v3"
)

// hasDropped reports whether the handler has closed the connection without sending its response, as
// c.Drop does. fiber does not record that, so only the connection shows it.
func (x *exchange) hasDropped() bool {
	// After a timeout the server may have closed the connection itself.
	isRemembered := x.Replay > 0 || x.HasCooldown()
	if !isRemembered || x.hasRequestEnded() {
		return false
	}

	ctx := x.c.RequestCtx()
	if !isClosed(ctx.Conn()) || ctx.LastTimeoutErrorResponse() != nil {
		return false
	}

	// c.End also closes the connection, but sends the response first, which sets its length.
	hasLength := len(ctx.Response.Header.Peek(fiber.HeaderContentLength)) > 0
	return !hasLength && ctx.Response.StatusCode() != fiber.StatusNoContent
}

// isClosed reports whether this side has closed conn, without a system call. It reports false for a
// connection that hides its socket.
func isClosed(conn net.Conn) bool {
	if tlsConn, ok := conn.(*tls.Conn); ok {
		conn = tlsConn.NetConn()
	}

	socket, ok := conn.(syscall.Conn)
	if !ok {
		return false
	}

	raw, err := socket.SyscallConn()
	return err == nil && errors.Is(raw.Control(func(uintptr) {}), net.ErrClosed)
}
