package cgroup

import (
	"bytes"
	"context"
	"fmt"

	"github.com/holt-project/holt/internal/linux/kernelfile"
)

// KillSession kills a session leader, the members of its session and their descendants, as long as they are in the group.
// The leader may have exited already. A daemon survives, because it has left the session and its parent has exited.
// KillSession returns when the processes have exited, or with the context's error.
func (g *Group) KillSession(ctx context.Context, leader int) error {
	found := map[int]bool{leader: true} // kept between rounds, because a session outlives its leader
	for {
		pids, err := g.Processes()
		if err != nil {
			return err
		}
		pids = descendants(pids, found) // a process whose stat file cannot be read counts as exited
		if len(pids) == 0 {
			return nil
		}
		if err := g.killEach(ctx, pids); err != nil {
			return err
		}
	}
}

// descendants selects the processes that are in found, or whose parent or session leader is. It adds them to found.
func descendants(pids []int, found map[int]bool) []int {
	rest := map[int]ancestry{}
	for _, pid := range pids {
		if a, ok := ancestryOf(pid); ok {
			rest[pid] = a
		}
	}
	var out []int
	for {
		foundMore := false
		for pid, a := range rest {
			if found[pid] || found[a.parent] || found[a.session] {
				found[pid] = true
				foundMore = true
				out = append(out, pid)
				delete(rest, pid)
			}
		}
		if !foundMore {
			return out
		}
	}
}

// ancestry has the IDs of a process's parent and of its session leader.
type ancestry struct{ parent, session int }

// ancestryOf reads proc_pid_stat(5). ok is false if the file cannot be read or parsed, which usually means that the process
// has exited.
func ancestryOf(pid int) (a ancestry, ok bool) {
	stat, err := kernelfile.Read(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return a, false
	}
	var state, group string
	// The command's name comes first, and may itself contain parentheses.
	afterName := stat[bytes.LastIndexByte(stat, ')')+1:]
	_, err = fmt.Sscan(string(afterName), &state, &a.parent, &group, &a.session)
	return a, err == nil
}
