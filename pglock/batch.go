package pglock

import (
	"context"
	"database/sql"
	"encoding/json"
)

// This file turns calls into the parameters of one statement, and its rows into their replies.

// kind is a kind of call, with the statement that serves it.
type kind struct {
	op           string // the statement ignores calls with another op
	statement    string
	takesResults bool                 // the statement has the parameter $2
	columns      func(r *reply) []any // where to scan the columns that follow the call's number
}

var (
	claimKind = &kind{op: "claim", statement: claimSQL, takesResults: true, columns: func(r *reply) []any {
		return []any{&r.clock, &r.fence, &r.holders, &r.fingerprint, &r.result, ignoreSetting()}
	}}
	extendKind = &kind{op: "extend", statement: extendSQL, columns: func(r *reply) []any {
		return []any{&r.clock, &r.fence, &r.isTaken}
	}}
	releaseKind = &kind{op: "release", statement: releaseSQL, takesResults: true, columns: func(r *reply) []any {
		return []any{&r.clock, &r.fence, &r.isTaken, ignoreSetting()}
	}}
	inspectKind = &kind{op: "inspect", statement: inspectSQL, columns: func(r *reply) []any {
		return []any{&r.clock, &r.fence, &r.holders, &r.resultSize}
	}}
	forceReleaseKind = &kind{op: "force", statement: forceReleaseSQL, columns: func(*reply) []any { return nil }}
)

// ignoreSetting returns a destination for the value of set_config, which runs only if it is selected.
func ignoreSetting() *sql.NullString { return new(sql.NullString) }

// arguments is what a statement reads about one call.
type arguments struct {
	Key         string          `json:"key"`
	Owner       string          `json:"owner,omitempty"`
	Entry       json.RawMessage `json:"entry,omitempty"` // the owner's entry without a deadline
	Micros      int64           `json:"micros"`          // the time until that deadline
	Fence       int64           `json:"fence"`           // a fencing token to record
	Beside      string          `json:"beside,omitempty"`
	Parked      bool            `json:"parked"`
	Fingerprint []byte          `json:"fingerprint,omitempty"`

	// These are set by batch.parameters.
	Op           string `json:"op"`
	N            int    `json:"n"` // the call's index in its batch
	ResultOffset int    `json:"result_offset"`
	ResultSize   *int   `json:"result_size"` // nil if there is no result, which differs from an empty one
}

// reply is the row that a statement returns for one call. The kind says which fields it sets.
type reply struct {
	clock int64         // the server's time in microseconds
	fence sql.NullInt64 // valid if the call has succeeded

	// These say what occupies the key.
	isTaken                      bool
	holders, fingerprint, result []byte
	resultSize                   int
}

// batch is one or more calls that share a statement. They have the same lane and kind, and
// different keys.
type batch []*call

func (b batch) parameters() ([]any, error) {
	all := make([]arguments, len(b))
	results := []byte{}
	for n, c := range b {
		all[n] = c.arguments
		all[n].Op, all[n].N = c.kind.op, n
		if c.result != nil {
			size := len(c.result)
			all[n].ResultOffset, all[n].ResultSize = len(results), &size
			results = append(results, c.result...)
		}
	}

	// The JSON is passed as a string, because lib/pq may send a []byte in the binary format.
	text, err := json.Marshal(all)
	if b[0].kind.takesResults {
		return []any{string(text), results}, err
	}
	return []any{string(text)}, err
}

// query runs the statement once, in a transaction of its own, and returns the reply to each call.
func (b batch) query(ctx context.Context, conn *sql.Conn) ([]reply, error) {
	kind := b[0].kind
	parameters, err := b.parameters()
	if err != nil {
		return nil, err
	}
	rows, err := conn.QueryContext(ctx, kind.statement, parameters...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()

	var n, count int
	var row reply
	columns := append([]any{&n}, kind.columns(&row)...)
	replies := make([]reply, len(b))
	for ; rows.Next(); count++ {
		if err := rows.Scan(columns...); err != nil {
			return nil, err
		}
		if n < 0 || n >= len(b) {
			return nil, errWrongStatement
		}
		replies[n] = row
	}

	// The rows are sent before the commit, which may still fail.
	if err := rows.Err(); err != nil {
		return nil, err
	}
	if count != len(b) {
		return nil, errWrongStatement
	}
	return replies, nil
}
