package docs

import (
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// More clients pay at once than the server has connections.
func TestProduction_ServesABurst(t *testing.T) {
	t.Parallel()
	const clients, paymentsEach = 150, 4

	// The limit is PostgreSQL's default max_connections. It does not apply to a superuser.
	d := newDeployment(t, "postgres")
	d.exec(`CREATE ROLE shop LOGIN CONNECTION LIMIT 100; GRANT CREATE ON SCHEMA public TO shop`)
	d.exec(`CREATE TABLE orders AS SELECT generate_series(1, ` + strconv.Itoa(clients*paymentsEach) + `)::bigint AS id;
		CREATE TABLE payments (id bigserial PRIMARY KEY, order_id bigint NOT NULL);
		CREATE FUNCTION charge() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.2); RETURN NEW; END';
		CREATE TRIGGER charge BEFORE INSERT ON payments FOR EACH ROW EXECUTE FUNCTION charge();
		ALTER TABLE orders OWNER TO shop;
		ALTER TABLE payments OWNER TO shop`)
	service := d.start("DATABASE_URL=" + strings.Replace(d.url, "//postgres@", "//shop@", 1))

	var mu sync.Mutex
	statuses := map[int]int{}
	var burst sync.WaitGroup
	for client := range clients {
		burst.Go(func() {
			for i := range paymentsEach {
				status := d.chargeWithRetries(strconv.Itoa(1 + client*paymentsEach + i))
				mu.Lock()
				statuses[status]++
				mu.Unlock()
			}
		})
	}
	burst.Wait()

	var payments int
	must(t, d.db.QueryRowContext(t.Context(), `SELECT count(*) FROM payments`).Scan(&payments))
	if want := clients * paymentsEach; statuses[http.StatusCreated] != want || payments != want {
		t.Errorf("the burst got the statuses %v and committed %d payments, want %d times 201 and as many payments\n%.1000s",
			statuses, payments, want, service.out)
	}
}

// chargeWithRetries returns the final status of a payment. It retries after 503 and busy, which a machine
// that is short of CPU can cause, but never after a 500.
func (d *deployment) chargeWithRetries(order string) int {
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Second) { // as Retry-After says
		status := post(d.t.Context(), d.t, "http://"+d.httpAddr+"/orders/"+order+"/charge", "key-"+order)
		isTemporary := status == http.StatusServiceUnavailable || status == http.StatusConflict
		if !isTemporary || time.Now().After(deadline) {
			return status
		}
	}
}
