package core

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// A transfer token describes a parked hold, so that any process can release it. It is the base64url
// form of these words, which are escaped by [driver.AppendWords]:
//
//	t1 <nonce> <mode> <fence> <since> <ttl> <joined owner> <prefix> <key> <label> <note> <fingerprint>
//
// The hold's owner is a hash of the token. A changed token therefore names a hold that does not
// exist, and the owner that is stored in the backend does not reveal the token.
const (
	transferVersion = "t1"
	transferWords   = 12

	// maxTransferToken bounds the work for untrusted input. It allows keys of several kilobytes.
	maxTransferToken = 16 << 10
)

// transferredLabel precedes the label of a parked hold. Inspect recognizes the hold by it.
const transferredLabel = driver.ReservedPrefix + "transferred "

var errMalformedToken = fmt.Errorf("%w: Resume: the token is damaged or is not from Lease.Transfer", ErrInvalidOption)

// newParkedHold returns the hold that keeps the key of h locked for ttl, and its token.
func newParkedHold(h driver.Hold, ttl time.Duration) (parked driver.Hold, token string) {
	label := transferredLabel + h.Label
	parked = driver.Hold{
		Key:         h.Key,
		Kind:        h.Kind,
		TTL:         ttl,
		Since:       time.UnixMilli(time.Now().UnixMilli()),
		Label:       label[:min(len(label), maxLabel)],
		Note:        h.Note,
		Fingerprint: h.Fingerprint,
		Join:        h.Owner,
		Parked:      true,
		Fence:       h.Fence,
	}

	text := fmt.Appendf(nil, "%s %s %d %d %d %d",
		transferVersion, rand.Text(), parked.Kind, parked.Fence, parked.Since.UnixMilli(), parked.TTL)
	text = driver.AppendWords(text, parked.Join, h.Key.Prefix, h.Key.Name, parked.Label, h.Note, h.Fingerprint)
	token = tokenEncoding.EncodeToString(text)

	parked.Owner = parkedOwner(token)
	parked.Replicas, parked.ReplicaTimeout = h.Replicas, h.ReplicaTimeout
	return parked, token
}

func parkedOwner(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:16])
}

// parseTransferToken returns the parked hold that token describes. Only the backend can tell whether
// that hold exists. The token is a secret, so no error quotes it.
func parseTransferToken(token string) (driver.Hold, error) {
	if len(token) > maxTransferToken {
		return driver.Hold{}, driver.Invalid("Resume", fmt.Sprintf("a token of %d bytes", len(token)), "at most 16 KiB")
	}

	// The base64 decoder skips line breaks.
	text, err := tokenEncoding.DecodeString(token)
	words := strings.Split(string(text), " ")
	if err != nil || strings.ContainsAny(token, "\r\n") || len(words) != transferWords || words[0] != transferVersion {
		return driver.Hold{}, errMalformedToken
	}

	h := driver.Hold{Owner: parkedOwner(token), Parked: true}
	var kind, sinceMillis, ttl int64
	for i, number := range []*int64{&kind, &h.Fence, &sinceMillis, &ttl} {
		if *number, err = strconv.ParseInt(words[2+i], 10, 64); err != nil {
			return driver.Hold{}, errMalformedToken
		}
	}
	for i, field := range []*string{&h.Join, &h.Key.Prefix, &h.Key.Name, &h.Label, &h.Note, &h.Fingerprint} {
		if *field, err = url.PathUnescape(words[6+i]); err != nil {
			return driver.Hold{}, errMalformedToken
		}
	}
	h.Kind, h.Since, h.TTL = Kind(kind), time.UnixMilli(sinceMillis), time.Duration(ttl)

	// These fields reach the backend before it has vouched for the token.
	isTransferable := kind == int64(Exclusive) || kind == int64(Shared)
	if !isTransferable || h.Key.Name == "" || len(h.Fingerprint) > maxFingerprint {
		return driver.Hold{}, errMalformedToken
	}
	return h, nil
}
