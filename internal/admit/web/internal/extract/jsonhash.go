package extract

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"hash"
	"math"
	"net/http"
	"slices"

	"github.com/latchkit/latchkit/internal/admit"
)

// JSONHash returns a SHA-256 of a JSON body that does not depend on member order, white space or
// string escapes. Numbers are hashed as they are written.
//
// Responses are stored under this hash, so the encoding below must never change.
func JSONHash(r *http.Request) (string, error) {
	body, err := decodedBody(r)
	if err != nil {
		return "", err
	}
	valid, err := validJSONPrefix(body)
	if err != nil {
		return "", err
	}
	if len(valid) == 0 {
		return "", admit.Missing("the body")
	}
	if uint64(len(valid)) > math.MaxUint32 {
		return "", admit.TooLargeBody(math.MaxUint32, nil)
	}

	return hex.EncodeToString(newJSONHasher(valid).sum()), nil
}

// jsonHasher writes an unambiguous encoding of a document straight into a hash. The encoding of an
// object is the hash of its sorted members, and can be ten times as long as the object, so the hasher
// keeps only positions in the document. It does not recurse, because objects can be nested 10,000 deep.
type jsonHasher struct {
	document []byte
	objects  []span // of all objects, in order; skipping them by scanning would take quadratic time

	// These are stacks, with a part for each level.
	levels  []jsonLevel
	members []jsonMember
	names   []byte

	scratch [1 + sha256.Size]byte
}

type span struct{ start, end uint32 }

type jsonMember struct {
	name  span   // decoded, in jsonHasher.names
	value uint32 // where it starts in the document
}

// jsonLevel is an object that is being written. The first level is the document, which has no members.
type jsonLevel struct {
	hash                    hash.Hash
	firstMember, nextMember uint32
	firstName               uint32
	end                     uint32 // of the object in the document
	openArrays              uint32 // in the member that is being written
}

func newJSONHasher(document []byte) *jsonHasher {
	// Growing the list would allocate five times as much. The shortest object is {}.
	maxObjects := min(bytes.Count(document, []byte("{")), len(document)/2)
	h := &jsonHasher{document: document, objects: make([]span, 0, maxObjects)}

	var open []uint32 // indexes into objects
	depth := 0
	for s := (jsonScanner{document}); s.peek() != 0; {
		switch s.token()[0] {
		case '{':
			open = append(open, uint32(len(h.objects)))
			h.objects = append(h.objects, span{start: h.offset(&s) - 1})
			depth = max(depth, len(open))
		case '}':
			h.objects[open[len(open)-1]].end = h.offset(&s)
			open = open[:len(open)-1]
		}
	}

	h.levels = append(make([]jsonLevel, 0, 1+depth), jsonLevel{hash: sha256.New()})
	return h
}

func (h *jsonHasher) offset(s *jsonScanner) uint32 { return uint32(len(h.document) - len(s.rest)) }

func (h *jsonHasher) top() *jsonLevel { return &h.levels[len(h.levels)-1] }

// sum returns the hash of the document.
func (h *jsonHasher) sum() []byte {
	for s := (&jsonScanner{h.document}); s.peek() != 0; h.seekNextValue(s) {
		switch token, level := s.token(), h.top(); token[0] {
		case '{':
			h.openObject(s)
		case '[':
			level.openArrays++
			level.hash.Write(token)
		case ']':
			level.openArrays--
			level.hash.Write(token)
		case '"':
			h.writeTagged('"', unquoteJSON(token))
		default:
			h.writeTagged('#', token)
		}
	}
	return h.top().hash.Sum(nil)
}

// openObject consumes the rest of an object, and adds a level for it.
func (h *jsonHasher) openObject(s *jsonScanner) {
	first, firstName := uint32(len(h.members)), uint32(len(h.names))
	h.pushMembers(s)

	// An earlier object of the same depth has left its hash to be used again.
	h.levels = h.levels[:len(h.levels)+1]
	sum := h.top().hash
	if sum == nil {
		sum = sha256.New()
	}
	sum.Reset()
	*h.top() = jsonLevel{hash: sum, firstMember: first, nextMember: first, firstName: firstName, end: h.offset(s)}
}

// seekNextValue moves s to the next member in sorted order, unless s is inside an array. It closes the
// objects that have no member left.
func (h *jsonHasher) seekNextValue(s *jsonScanner) {
	for len(h.levels) > 1 && h.top().openArrays == 0 {
		level := h.top()
		if int(level.nextMember) < len(h.members) {
			m := h.members[level.nextMember]
			level.nextMember++
			h.writeTagged('"', h.nameOf(m))
			s.rest = h.document[m.value:]
			return
		}

		h.levels, h.members, h.names = h.levels[:len(h.levels)-1], h.members[:level.firstMember], h.names[:level.firstName]
		h.top().hash.Write(level.hash.Sum(append(h.scratch[:0], '{')))
		s.rest = h.document[level.end:]
	}
}

// pushMembers consumes the rest of an object, and appends its members in sorted order.
func (h *jsonHasher) pushMembers(s *jsonScanner) {
	first := len(h.members)
	for s.more() {
		if n := len(h.members); n == cap(h.members) {
			// A few large steps leave less garbage than those of append. A member takes at least 5 bytes.
			h.members = slices.Grow(h.members, max(1, min(16*n, len(h.document)/5-n)))
		}

		start := len(h.names)
		h.names = append(h.names, unquoteJSON(s.token())...)
		h.members = append(h.members, jsonMember{span{uint32(start), uint32(len(h.names))}, h.offset(s)})
		h.skipValue(s)
	}

	// Members with the same name keep their order, because the last one wins in a decoder.
	slices.SortFunc(h.members[first:], func(a, b jsonMember) int {
		return cmp.Or(bytes.Compare(h.nameOf(a), h.nameOf(b)), cmp.Compare(a.value, b.value))
	})
}

func (h *jsonHasher) nameOf(m jsonMember) []byte { return h.names[m.name.start:m.name.end] }

// skipValue consumes the next value without looking into its objects.
func (h *jsonHasher) skipValue(s *jsonScanner) {
	for openArrays := 0; ; {
		switch s.token()[0] {
		case '{':
			i, _ := slices.BinarySearchFunc(h.objects, h.offset(s)-1, func(object span, start uint32) int {
				return cmp.Compare(object.start, start)
			})
			s.rest = h.document[h.objects[i].end:]
		case '[':
			openArrays++
		case ']':
			openArrays--
		}
		if openArrays == 0 {
			return
		}
	}
}

func (h *jsonHasher) writeTagged(tag byte, data []byte) {
	h.top().hash.Write(binary.AppendUvarint(append(h.scratch[:0], tag), uint64(len(data))))
	h.top().hash.Write(data)
}
