package push

import (
	"sync/atomic"

	"github.com/holt-project/holt/cli/progress"
)

// meter shows the sum of the bytes that several goroutines write to it.
type meter struct {
	bar   *progress.Bar
	step  string
	total int64
	done  atomic.Int64
}

func (m *meter) add(n int64) { m.bar.Show(m.step, m.done.Add(n), m.total) }

func (m *meter) Write(p []byte) (int, error) {
	m.add(int64(len(p)))
	return len(p), nil
}
