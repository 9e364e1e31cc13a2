package controllers

import (
	"container/heap"
	"time"

	"github.com/holt-project/holt/fsm"
)

// timers holds the times at which keys must be planned again. Each key has at most one timer.
type timers struct {
	at map[fsm.Key]time.Time
	// queue is a heap ordered by time. An entry is stale if its time differs from the one in at, and next drops it.
	queue timerQueue
}

type timer struct {
	key fsm.Key
	at  time.Time
}

// set replaces the key's timer. The zero time cancels it.
func (t *timers) set(k fsm.Key, at time.Time) {
	have, ok := t.at[k]
	switch {
	case at.IsZero():
		delete(t.at, k)
	case !ok || !have.Equal(at):
		if t.at == nil {
			t.at = map[fsm.Key]time.Time{}
		}
		t.at[k] = at
		heap.Push(&t.queue, timer{k, at})
	}
}

// due removes and returns the keys whose timers have expired.
func (t *timers) due(now time.Time) []fsm.Key {
	var keys []fsm.Key
	for {
		at, ok := t.next()
		if !ok || at.After(now) {
			return keys
		}
		k := heap.Pop(&t.queue).(timer).key
		delete(t.at, k)
		keys = append(keys, k)
	}
}

// next returns the earliest time.
func (t *timers) next() (time.Time, bool) {
	for len(t.queue) > 0 {
		first := t.queue[0]
		if at, ok := t.at[first.key]; ok && at.Equal(first.at) {
			return first.at, true
		}
		heap.Pop(&t.queue)
	}
	return time.Time{}, false
}

// timerQueue implements heap.Interface.
type timerQueue []timer

func (q timerQueue) Len() int           { return len(q) }
func (q timerQueue) Less(i, j int) bool { return q[i].at.Before(q[j].at) }
func (q timerQueue) Swap(i, j int)      { q[i], q[j] = q[j], q[i] }
func (q *timerQueue) Push(x any)        { *q = append(*q, x.(timer)) }

func (q *timerQueue) Pop() any {
	last := len(*q) - 1
	x := (*q)[last]
	*q = (*q)[:last]
	return x
}
