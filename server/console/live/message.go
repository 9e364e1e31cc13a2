package live

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/holt-project/holt/server/diagnosis/summary"
)

// message is an Update whose items are encoded already. Package json would parse and copy them again for each viewer.
type message struct {
	head     summary.Update
	sections map[section][]entry
}

// entry has no data for a removal.
type entry struct {
	*item
	data []byte
}

func (m *message) empty() bool { return m.head.Viewer == nil && len(m.sections) == 0 }

func (m *message) encode() []byte {
	head, _ := json.Marshal(m.head) // it has only the present time, strings and integers
	out := bytes.NewBuffer(bytes.TrimSuffix(head, []byte("}")))
	for name, entries := range m.sections {
		fmt.Fprintf(out, ",%q:", name)
		if entries[0].key == "" {
			out.Write(entries[0].value())
			continue
		}
		separator := byte('{')
		for _, e := range entries {
			out.WriteByte(separator)
			out.Write(e.quotedKey)
			out.WriteByte(':')
			out.Write(e.value())
			separator = ','
		}
		out.WriteByte('}')
	}
	out.WriteByte('}')
	return out.Bytes()
}

func (e entry) value() []byte {
	if e.data == nil {
		return []byte("null")
	}
	return e.data
}
