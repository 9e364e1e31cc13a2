package amend

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// compareWithPresent lists the volumes whose restored records do not lead to their data.
func (a *amendment) compareWithPresent(now time.Time) {
	for _, name := range a.present.builtInNames() {
		a.checkOrphaned(name)
		a.checkReassigned(name)
	}
	a.rankOrphans(now)
	for _, name := range a.backup.builtInNames() {
		a.checkPlacement(name)
	}
	a.compareExternalVolumes()
	a.compareExternalContents()
}

// builtInNames returns the names of the built-in volumes and volume snapshots, in alphabetical order.
func (o *objects) builtInNames() (names []string) {
	for name := range o.records {
		names = append(names, name)
	}
	for name := range o.volumes {
		if o.records[name] == nil && o.volume(name).Exists() {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// checkOrphaned notes a present volume that loses its records or its claim.
func (a *amendment) checkOrphaned(name string) {
	held := a.present.holdings(name)
	_, leftOut := a.leftOut[name]
	if len(held) == 0 || leftOut {
		return
	}
	note := ""
	if restored := a.backup.volume(name); restored.Exists() {
		hasClaimNow := a.present.claimOf(a.present.volumes[name]) != nil
		awaitsClaim := restored.PV == nil && volumeutil.Has(restored.Record, volumeutil.PendingClaim)
		if !hasClaimNow || awaitsClaim || a.backup.claimOf(restored.PV) != nil {
			return
		}
		note = "it has no PVC in the backup"
	}
	about := a.present.describe(name)
	about.Nodes = nodesOf(preferInUse(held))
	about.Command = a.adoptCommand(name, held)
	if isSnapshot(held) {
		note = "a volume snapshot"
	}
	a.note(holtapi.EffectOrphaned, about, note)
}

// rankOrphans compares the orphaned built-in volumes of each claim. A volume that has its claim until now was in use last.
func (a *amendment) rankOrphans(now time.Time) {
	orphans := map[int]volumedata.Found{} // by the index of their effect
	for i, effect := range a.effects {
		if effect.Kind != holtapi.EffectOrphaned || effect.Command == "" {
			continue
		}
		v := a.present.volume(effect.Volume)
		found := v.AsFound()
		found.Outdated = false // the effect leads to the copy that was in use last
		if a.present.claimOf(v.PV) != nil {
			found.Released = now
		}
		orphans[i] = found
	}
	var staying []volumedata.Volume
	for _, name := range a.present.builtInNames() {
		if a.present.claimOf(a.present.volumes[name]) != nil && a.backup.claimOf(a.backup.volumes[name]) != nil {
			staying = append(staying, a.present.volume(name))
		}
	}
	ranking := a.present.disks.Rank(slices.Collect(maps.Values(orphans)), staying)
	for i, found := range orphans {
		rank := ranking.Of(found)
		if rank.Recency == "" {
			continue
		}
		effect := &a.effects[i]
		effect.Note = strings.TrimSuffix(rank.Remark()+"; "+effect.Note, "; ")
		a.recency[effect.Volume] = rank.Recency
	}
}

// checkReassigned notes a volume that goes back to another claim, whose pods can then read what was written since.
func (a *amendment) checkReassigned(name string) {
	now := a.present.claimOf(a.present.volumes[name])
	restored := a.backup.claimOf(a.backup.volumes[name])
	if now == nil || restored == nil || now.Namespace == restored.Namespace && now.Name == restored.Name {
		return
	}
	a.note(holtapi.EffectReassigned, a.backup.describe(name), "it belongs to PVC "+now.Namespace+"/"+now.Name+" now")
}

// checkPlacement compares the nodes that a restored volume expects its data on with the nodes that have it.
func (a *amendment) checkPlacement(name string) {
	expected := inUse(a.backup.recorded(name))
	restored := a.backup.volume(name)
	claim := a.backup.claimOf(restored.PV)
	if len(expected) == 0 || claim != nil && a.backup.doomed(claim) {
		return
	}
	held := preferInUse(a.present.holdings(name))
	inPlace := slices.DeleteFunc(slices.Clone(held), func(h holding) bool { return !holds(expected, h.Node) })
	about := a.backup.describe(name)
	switch {
	case len(held) == 0 && a.allLack(expected):
		a.noteWithoutData(restored, about)
	case len(held) == 0:
		a.note(holtapi.EffectUnverified, about, "")
	case len(inPlace) == 0, held[0].inUse && len(inPlace) < len(held):
		about.Nodes = nodesOf(held)
		about.Command = a.adoptCommand(name, held)
		a.note(holtapi.EffectMisplaced, about, "the backup points to "+strings.Join(nodesOf(expected), " and "))
	case slices.ContainsFunc(inPlace, func(h holding) bool { return h.InTrash() }):
		a.note(holtapi.EffectFromTrash, about, "")
	}
}

// noteWithoutData notes a volume whose data is gone. If its claim has received another volume since, that one has the data.
func (a *amendment) noteWithoutData(restored volumedata.Volume, about holtapi.RestoreEffect) {
	if restored.Spec().Snapshot {
		about.Claim = ""
		a.note(holtapi.EffectWithoutData, about, "a volume snapshot")
		return
	}
	about.Command = importCommand(restored)
	note := ""
	if now := a.present.claims[claimKey(about.Namespace, about.Claim)]; now != nil && about.Command != "" {
		successor := now.Spec.VolumeName
		held := a.present.holdings(successor)
		if len(held) > 0 && a.backup.claimOf(a.backup.volumes[successor]) == nil {
			about.Command = a.adoptCommand(successor, held)
			note = "the PVC has used volume " + successor + " since"
		}
	}
	a.note(holtapi.EffectWithoutData, about, note)
}

// allLack reports whether the nodes would have reported the data if they had it.
func (a *amendment) allLack(expected []holding) bool {
	return !slices.ContainsFunc(expected, func(h holding) bool { return !a.present.reportIsComplete(h.Node) })
}

func importCommand(v volumedata.Volume) string {
	label := labelOf(v)
	if v.Claim() == nil || label.Claim == "" || label.Ephemeral {
		return ""
	}
	return fmt.Sprintf("holt volume import %s FILE -n %s", label.Claim, label.Namespace)
}

// adoptCommand returns the command that attaches the data to its claim after the restore. It is empty for a volume snapshot.
func (a *amendment) adoptCommand(name string, held []holding) string {
	if isSnapshot(held) {
		return ""
	}
	chosen := preferInUse(held)
	candidates := foundOf(chosen)
	restored := a.backup.volume(name)
	claim := a.backup.claimOf(restored.PV)
	if claim == nil {
		// The data goes to the claim in its label, which may have another volume in the backup.
		restored = volumedata.Volume{Name: name}
		claim = a.backup.claims[claimKey(candidates[0].Namespace, candidates[0].Claim)]
	}
	command := volumedata.AdoptCommand(restored, candidates)
	hasOtherVolume := claim != nil && claim.Spec.VolumeName != "" && claim.Spec.VolumeName != name
	usesOtherCopy := slices.ContainsFunc(inUse(a.backup.recorded(name)), func(h holding) bool {
		return holds(a.present.holdings(name), h.Node) && !holds(chosen, h.Node)
	})
	isMarked := a.backup.volume(name).LastUsedOn() != "" // no pod can use the other copy then
	if hasOtherVolume || usesOtherCopy && !isMarked {
		command += " --replace"
	}
	return command
}

func isSnapshot(held []holding) bool { return held[0].Image != nil && held[0].Image.Snapshot }

func inUse(all []holding) []holding {
	return slices.DeleteFunc(slices.Clone(all), func(h holding) bool { return !h.inUse })
}

// preferInUse returns the copies that pods use, or all copies if pods use none.
func preferInUse(all []holding) []holding {
	if used := inUse(all); len(used) > 0 {
		return used
	}
	return all
}

func nodesOf(all []holding) (names []string) {
	for _, h := range all {
		names = append(names, h.Node)
	}
	return names
}

// compareExternalVolumes covers the volumes of CSI drivers and of administrators. No node reports their data.
func (a *amendment) compareExternalVolumes() {
	restored := map[handle]bool{}
	for name, pv := range a.backup.volumes {
		claim := a.backup.claimOf(pv)
		hasClaim := claim != nil && !a.backup.doomed(claim)
		restored[handleOfVolume(pv)] = restored[handleOfVolume(pv)] || hasClaim
		if volumeutil.IsBuiltIn(pv) || !hasClaim || len(a.present.sameVolumes(pv)) > 0 {
			continue
		}
		if a.present.sameCluster && !retains(pv) {
			a.note(holtapi.EffectWithoutData, a.backup.describe(name), "deleted since, so its driver has probably erased it")
		} else {
			a.note(holtapi.EffectUnverified, a.backup.describe(name), handleOfVolume(pv).String())
		}
	}
	for name, pv := range a.present.volumes {
		hasClaim, exists := restored[handleOfVolume(pv)]
		losesClaim := a.present.claimOf(pv) != nil && !hasClaim
		if !volumeutil.IsBuiltIn(pv) && (!exists || losesClaim) {
			a.note(holtapi.EffectOrphaned, a.present.describe(name), handleOfVolume(pv).String())
		}
	}
}

func (a *amendment) compareExternalContents() {
	restored := map[handle]bool{}
	for _, c := range a.backup.contents {
		restored[handleOfContent(c)] = true
		if !c.builtIn() && !c.retains() && a.contentIsGone(c) {
			a.note(holtapi.EffectWithoutData, c.describe(), "a volume snapshot that was deleted since")
		}
	}
	for name, c := range a.present.contents {
		if !c.builtIn() && a.backup.contents[name] == nil && !restored[handleOfContent(c)] {
			a.note(holtapi.EffectOrphaned, c.describe(), "a volume snapshot; "+handleOfContent(c).String())
		}
	}
}

// String says where an administrator finds the data.
func (h handle) String() string {
	if h.driver == "" {
		return "not managed by Holt"
	}
	return fmt.Sprintf("handle %q of the CSI driver %s", h.id, h.driver)
}
