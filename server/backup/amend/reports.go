package amend

import (
	"maps"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// updateReports gives each restored Node the report that its agent would write after the restore. A node that is down cannot
// write it, and its volumes must be listed truthfully in the meantime.
func (a *amendment) updateReports(now time.Time) {
	unused := a.unusedData(now)
	missing := a.missingData()
	for name, node := range a.backup.nodes {
		report, reported := a.present.disks.Report(name)
		if !a.present.disks.Exists(name) {
			report, reported = volumedata.ReportOf(node)
		}
		if !reported {
			delete(node.Annotations, volumedata.ReportAnnotation)
			continue
		}
		report.Data = slices.DeleteFunc(slices.Clone(report.Data), func(data volumedata.Data) bool {
			return a.present.adoptedSinceReport(name, data)
		})
		listed := map[string]bool{}
		for _, data := range report.Data {
			listed[data.Volume] = true
		}
		added := slices.DeleteFunc(unused[name], func(data volumedata.Data) bool { return listed[data.Volume] })
		report.Data = slices.Concat(added, report.Data) // Encode drops entries from the end, and these were in use until now
		report.Missing = slices.Concat(report.Missing, missing[name])
		slices.Sort(report.Missing)
		report.Missing = slices.Compact(report.Missing)
		report.Restored = now.UTC().Truncate(time.Second)
		volumeutil.Annotate(node, volumedata.ReportAnnotation, report.Encode())
	}
}

// unusedData returns, by node, the data that has a record now, and that no restored record uses on that node.
func (a *amendment) unusedData(now time.Time) map[string][]volumedata.Data {
	unused := map[string][]volumedata.Data{}
	for _, name := range a.present.builtInNames() {
		used := inUse(a.backup.recorded(name))
		for _, h := range a.present.holdings(name) {
			if h.inUse { // a node that is down cannot report when it got the volume, but no other copy is later
				h.Claimed = now.UTC()
			}
			if !holds(used, h.Node) {
				unused[h.Node] = append(unused[h.Node], h.Data)
			}
		}
	}
	// For a node that the cluster does not have, the backup is all that is known.
	for _, name := range slices.Sorted(maps.Keys(a.leftOut)) {
		for _, h := range a.leftOut[name] {
			if !a.present.disks.Exists(h.Node) && !holds(a.present.holdings(name), h.Node) {
				unused[h.Node] = append(unused[h.Node], h.Data)
			}
		}
	}
	return unused
}

// missingData returns, by node, the restored volumes whose data is known not to be there.
func (a *amendment) missingData() map[string][]string {
	missing := map[string][]string{}
	for _, name := range a.backup.builtInNames() {
		held := a.present.holdings(name)
		for _, expected := range inUse(a.backup.recorded(name)) {
			if !holds(held, expected.Node) && a.present.reportIsComplete(expected.Node) {
				missing[expected.Node] = append(missing[expected.Node], name)
			}
		}
	}
	return missing
}
