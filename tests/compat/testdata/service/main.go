// Service is a user's gin service. Its argument is the address of Redis. It prints its own address
// and runs until its standard input is closed.
package main

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
)

func main() {
	locks, err := core.New(core.Redis(redis.NewClient(&redis.Options{Addr: os.Args[1]})))
	if err != nil {
		log.Fatal(err)
	}
	core.SetDefault(locks)

	gin.SetMode(gin.ReleaseMode)
	lock := ginlock.By(ginlock.Header("Idempotency-Key"), ginlock.WithReplay(time.Minute))
	router := gin.New()
	router.POST("/orders/:order/pay", lock, func(c *gin.Context) {
		c.JSON(http.StatusCreated, gin.H{"process": os.Getpid()})
	})

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	go func() { log.Fatal(router.RunListener(listener)) }()
	fmt.Println(listener.Addr())
	_, _ = io.Copy(io.Discard, os.Stdin)
}
