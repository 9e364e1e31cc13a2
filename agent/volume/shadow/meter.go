package shadow

import "sync"

// roomBatch is the least that one call of Copy.Room asks for.
const roomBatch = 16 << 20

// meter counts disk space and progress for all workers of a pass, and serializes the callbacks.
type meter struct {
	room     func(int64) error
	progress func(int64)

	mu      sync.Mutex
	granted int64 // space that room has allowed, and that is still unused
	done    int64
}

// take is called before the copy grows by that many bytes.
func (m *meter) take(bytes int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.ask(bytes); err != nil {
		return err
	}
	m.granted -= bytes
	return nil
}

// reserve asks for the space of a large file at once, so that a file that cannot fit does not fill the disk first.
func (m *meter) reserve(bytes int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.ask(bytes)
}

// release gives up what a large file has not used, because that space may be gone by the time another file needs it.
func (m *meter) release() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.granted = min(m.granted, roomBatch)
}

func (m *meter) ask(bytes int64) error {
	if bytes <= m.granted {
		return nil
	}
	bytes = max(bytes, roomBatch)
	if m.room != nil {
		if err := m.room(bytes); err != nil {
			return err
		}
	}
	m.granted = bytes
	return nil
}

// advance counts bytes that have been compared or copied.
func (m *meter) advance(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.done += bytes
	if m.progress != nil {
		m.progress(m.done)
	}
}
