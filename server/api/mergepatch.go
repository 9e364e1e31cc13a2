package api

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf8"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
)

// mergePatch applies a JSON merge patch (RFC 7386) to an object from json.Marshal. The result is that of Kubernetes'
// library, which decodes and encodes the whole object at each level that the patch reaches. This function only copies
// the members that the patch does not touch.
func mergePatch(object, patch []byte) ([]byte, error) {
	var compact bytes.Buffer
	if err := json.Compact(&compact, patch); err != nil || compact.Bytes()[0] != '{' {
		return nil, jsonpatch.ErrBadJSONPatch
	}
	return appendMerged(make([]byte, 0, len(object)+compact.Len()), object, compact.Bytes()), nil
}

// appendMerged appends the patched value. Both inputs are valid and compact JSON, and value is nil if there is none.
func appendMerged(out, value, patch []byte) []byte {
	wasObject := len(value) > 0 && value[0] == '{'
	switch {
	case patch[0] == '[' && !wasObject: // the library removes nulls from the objects in such a list
		out = append(out, '[')
		for rest := patch[1:]; rest[0] != ']'; {
			var item []byte
			item, rest = cutValue(rest)
			out = appendMerged(appendComma(out), nil, item)
		}
		return append(out, ']')
	case patch[0] != '{':
		return append(out, patch...)
	}
	var members []member
	if wasObject {
		members = appendMembers(members, value, false)
	}
	members = appendMembers(members, patch, true)
	slices.SortStableFunc(members, func(a, b member) int { return strings.Compare(a.name, b.name) })
	out = append(out, '{')
	var old []byte // the object's value for the name
	for i, m := range members {
		if !m.fromPatch {
			old = m.value
		}
		if i+1 < len(members) && members[i+1].name == m.name { // the last member with a name wins
			continue
		}
		if !m.fromPatch {
			out = append(appendComma(out), m.key...)
			out = append(out, m.value...)
		} else if string(m.value) != "null" {
			out = append(appendComma(out), m.key...)
			out = appendMerged(out, old, m.value)
		}
		old = nil
	}
	return append(out, '}')
}

func appendComma(out []byte) []byte {
	if last := out[len(out)-1]; last == '{' || last == '[' {
		return out
	}
	return append(out, ',')
}

// member is a member of a JSON object. key is its name as it was written, with the colon.
type member struct {
	name       string
	key, value []byte
	fromPatch  bool
}

func appendMembers(members []member, object []byte, fromPatch bool) []member {
	for rest := object[1:]; rest[0] != '}'; {
		n := stringLength(rest)
		m := member{name: string(rest[1 : n-1]), key: rest[:n+1], fromPatch: fromPatch}
		if strings.Contains(m.name, `\`) || !utf8.ValidString(m.name) {
			var name string
			_ = json.Unmarshal(rest[:n], &name) // it is valid
			m.name = name
		}
		m.value, rest = cutValue(rest[n+1:])
		members = append(members, m)
	}
	return members
}

// cutValue returns the first value in the rest of an object or a list, and what follows its comma.
func cutValue(data []byte) (value, rest []byte) {
	depth := 0
	for i := 0; ; i++ {
		switch data[i] {
		case '"':
			i += stringLength(data[i:]) - 1
		case '{', '[':
			depth++
		case '}', ']':
			depth--
			if depth < 0 {
				return data[:i], data[i:]
			}
		case ',':
			if depth == 0 {
				return data[:i], data[i+1:]
			}
		}
	}
}

// stringLength measures the string at the beginning of data, with its quotes.
func stringLength(data []byte) int {
	for i := 1; ; i++ {
		switch data[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
}
