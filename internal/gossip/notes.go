package gossip

import (
	"strings"
	"time"
)

// announceTimeout bounds the wait for a new note to be sent. The note keeps spreading afterwards.
const announceTimeout = time.Second

// SetNote replaces Config.Note.
func (p *Pool) SetNote(note string) {
	p.ownNote.Store(&note)
	_ = p.list.UpdateNode(announceTimeout) // fails only with that timeout
}

// Note returns the note of a live member, or "".
func (p *Pool) Note(member string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.notes[member]
}

// WithNote returns the names, without the role, of the live members of a role that have this note.
func (p *Pool) WithNote(role, note string) (names []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for member, text := range p.notes {
		if name, ok := strings.CutPrefix(member, MemberName(role, "")); ok && text == note {
			names = append(names, name)
		}
	}
	return names
}

// NodeMeta gives memberlist this member's note.
func (m *datagrams) NodeMeta(int) []byte { return []byte(*m.ownNote.Load()) }
