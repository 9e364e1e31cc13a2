package amend

import (
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// markMisplaced keeps pods away from each volume that has left its node since the backup, because that node may still have an
// outdated copy, even if it has not reported one. Replicas are compared by DRBD instead, and a volume snapshot never changes.
func (a *amendment) markMisplaced() {
	for _, name := range a.backup.builtInNames() {
		restored := a.backup.volume(name)
		spec := restored.Spec()
		expected := inUse(a.backup.recorded(name))
		last := a.present.lastUsedOn(name)
		if last == "" {
			last = a.present.onlyHolder(name, expected)
		}
		switch {
		case spec.Mirror != nil, spec.Snapshot, len(expected) == 0, last == "":
		case holds(expected, last):
			delete(restored.Locator().GetAnnotations(), volumedata.LastUsedOnAnnotation)
		default:
			volumeutil.Annotate(restored.Locator(), volumedata.LastUsedOnAnnotation, last)
		}
	}
}

// lastUsedOn returns the node where pods have last used a volume with a single copy, or "" if that is unknown.
func (p *present) lastUsedOn(name string) string {
	marked := p.volume(name).LastUsedOn()
	if marked != "" {
		return marked
	}
	used := inUse(p.holdings(name))
	if len(used) != 1 {
		return ""
	}
	return used[0].Node
}

// onlyHolder returns the only node that reports data for a volume without a record, unless that node is expected or its copy
// has been rejected. The expected node may be down, and may come back with an old copy.
func (p *present) onlyHolder(name string, expected []holding) string {
	held := p.holdings(name)
	if p.volume(name).Exists() || len(held) != 1 {
		return ""
	}
	only := held[0]
	if only.Outdated || only.Discarded || holds(expected, only.Node) {
		return ""
	}
	return only.Node
}
