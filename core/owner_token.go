package core

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"strings"
	"time"
)

// A token is base64url(salt, ciphertext). The plaintext consists of the lock mode (1 byte), the
// expiry in Unix milliseconds (8), the fencing token (8), the owner (32) and the name of the lock.
const (
	saltLen     = 16
	ownerOffset = 1 + 8 + 8
	nameOffset  = ownerOffset + 32
)

var tokenEncoding = base64.RawURLEncoding.Strict()

// seal encodes and encrypts r as a token.
func (r remoteHold) seal(secret []byte) string {
	text := []byte{byte(r.kind)}
	text = binary.BigEndian.AppendUint64(text, uint64(r.expires.UnixMilli()))
	text = binary.BigEndian.AppendUint64(text, uint64(r.fence))
	text = append(append(text, r.owner...), r.name...)

	salt := make([]byte, saltLen)
	rand.Read(salt) // never fails; see its documentation
	return tokenEncoding.EncodeToString(tokenCipher(secret, salt).Seal(salt, nil, text, nil))
}

// openToken decrypts a token, or returns nil if it is not genuine. It does not check the expiry.
func openToken(secret []byte, token string) *remoteHold {
	// The base64 decoder skips line breaks, which would give one token several spellings.
	if len(secret) < minSecretLen || strings.ContainsAny(token, "\r\n") {
		return nil
	}
	raw, err := tokenEncoding.DecodeString(token)
	if err != nil || len(raw) < saltLen {
		return nil
	}

	text, err := tokenCipher(secret, raw[:saltLen]).Open(nil, nil, raw[saltLen:], nil)
	if err != nil || len(text) <= nameOffset {
		return nil
	}
	return &remoteHold{
		kind:    Kind(text[0]),
		expires: time.UnixMilli(int64(binary.BigEndian.Uint64(text[1:]))),
		fence:   int64(binary.BigEndian.Uint64(text[9:])),
		owner:   string(text[ownerOffset:nameOffset]),
		name:    string(text[nameOffset:]),
	}
}

// tokenCipher returns the AES-GCM cipher for one token. Each token has its own derived key, because
// GCM with random nonces is not safe for billions of messages under one key.
func tokenCipher(secret, salt []byte) cipher.AEAD {
	h := hmac.New(sha256.New, secret)
	h.Write([]byte("latchkit owner token 1"))
	h.Write(salt)

	block, err := aes.NewCipher(h.Sum(nil))
	if err != nil {
		panic(err) // the key has 32 bytes
	}
	sealer, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		panic(err) // AES has blocks of 16 bytes
	}
	return sealer
}
