package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync"
	"text/tabwriter"
	"time"
)

// deliverEvents plays the provider. It sends five events three times each: twice concurrently, and
// once afterwards. Then it sends one with a wrong signature.
func deliverEvents(out io.Writer, url string, account *account) error {
	table := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "event\tconcurrently\t\tafterwards")
	for i := range 5 {
		id := fmt.Sprint("evt_", i+1)
		var responses [3]string
		var wg sync.WaitGroup
		for n := range 2 {
			wg.Go(func() { responses[n] = deliver(url, id, sign) })
		}
		wg.Wait()

		responses[2] = deliver(url, id, sign)
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", id, responses[0], responses[1], responses[2])
	}
	table.Flush()

	fmt.Fprintln(out, "\nforged:", deliver(url, "evt_1", func([]byte) string { return "0000" }))
	_, err := fmt.Fprintf(out, "\n15 deliveries, %d bookings, balance %d\n", account.bookings, account.balance)
	return err
}

// deliver posts an event with the current time and its signature, and describes the response.
func deliver(url, id string, sign func(body []byte) string) string {
	body, err := json.Marshal(event{ID: id, Amount: 10, SentAt: time.Now()})
	if err != nil {
		return err.Error()
	}
	request, err := http.NewRequest(http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return err.Error()
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Signature", sign(body))

	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return fmt.Sprintf("%d %s", response.StatusCode, bytes.TrimSpace(text))
}
