package pglock_test

import (
	"context"
	"database/sql"
	"log"
	"net/http"
	"os"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/pglock"
)

// The program also imports its driver, such as _ "github.com/jackc/pgx/v5/stdlib".
func ExampleBackend() {
	locks, err := core.New(pglock.Backend("pgx", os.Getenv("DATABASE_URL")), core.WithPrefix("shop:lock:"))
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close(context.Background())

	lockOrder := httplock.ByParam("order", httplock.WithLocker(locks))
	http.Handle("POST /orders/{order}/pay", lockOrder(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusCreated)
	})))
	log.Print(http.ListenAndServe("localhost:8080", nil))
}

// Every instance may run the statement when it starts.
func ExampleSchema() {
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()

	if _, err := db.ExecContext(context.Background(), pglock.Schema()); err != nil {
		log.Print(err)
	}
}
