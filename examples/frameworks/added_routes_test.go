package main

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/gin-gonic/gin"
	"github.com/labstack/echo/v4"
)

// The route stands for one that a user adds to a copy of the service.
func TestAddedRoute_IsAuthorized(t *testing.T) {
	s := newOrders().service()
	ginRouter, echoRouter := s.newGinRouter(), s.newEchoRouter()
	ginRouter.POST("/orders/:order/cancel", func(c *gin.Context) { c.Status(http.StatusOK) })
	echoRouter.POST("/orders/:order/cancel", func(c echo.Context) error { return c.NoContent(http.StatusOK) })

	for name, router := range map[string]http.Handler{"gin": ginRouter, "echo": echoRouter} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(router)
			defer server.Close()

			for authorization, want := range map[string]int{"": http.StatusForbidden, customer: http.StatusOK} {
				request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL+"/orders/42/cancel", nil)
				if err != nil {
					t.Fatal(err)
				}
				request.Header.Set("Authorization", authorization)

				response, err := server.Client().Do(request)
				if err != nil {
					t.Fatal(err)
				}
				response.Body.Close()
				if response.StatusCode != want {
					t.Errorf("a cancellation with the credentials %q got %d, want %d", authorization, response.StatusCode, want)
				}
			}
		})
	}
}
