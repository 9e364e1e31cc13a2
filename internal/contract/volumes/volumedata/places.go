package volumedata

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holt-project/holt/internal/contract/volumes/restorejournal"
)

// Surroundings has the facts besides the nodes' reports that decide where a claim's data is. With the zero value, only the
// reports count.
type Surroundings struct {
	Now time.Time
	// Claim returns a PersistentVolumeClaim, or nil.
	Claim func(namespace, name string) *corev1.PersistentVolumeClaim
	// Volume returns the records with a name, which may be none.
	Volume func(name string) Volume
	// VolumesOf returns the volumes whose PersistentVolumes name the claim, even if that is gone.
	VolumesOf func(namespace, name string) []Volume
	// Namespace returns a Namespace, or nil.
	Namespace func(name string) *corev1.Namespace
	// Trashed returns the volumes of the newest namespace with this name in the trash of namespaces, if there is one.
	Trashed func(name string) (volumes []string, exists bool)
	// Backup returns the claim's newest good backup, or the zero Backup.
	Backup func(namespace, name string) Backup
	// HidesEarlier leaves out the data of earlier namespaces with the same name, which only administrators may learn of.
	HidesEarlier bool
}

// Backup is the newest good backup of a claim.
type Backup struct {
	Taken time.Time
	// Dump says that the backup is the output of a command. OfDeletedClaim says that its claim is gone, although another may
	// have the name now.
	Dump, OfDeletedClaim bool
}

// In returns the same reports with these surroundings.
func (d Disks) In(s Surroundings) Disks {
	d.around = s
	return d
}

func (s Surroundings) claim(namespace, name string) *corev1.PersistentVolumeClaim {
	if s.Claim == nil {
		return nil
	}
	return s.Claim(namespace, name)
}

func (s Surroundings) volume(name string) Volume {
	if s.Volume == nil {
		return Volume{Name: name}
	}
	return s.Volume(name)
}

// namespace returns nil once the deletion of a namespace has begun.
func (s Surroundings) namespace(name string) *corev1.Namespace {
	if s.Namespace == nil {
		return &corev1.Namespace{}
	}
	if namespace := s.Namespace(name); namespace != nil && namespace.DeletionTimestamp == nil {
		return namespace
	}
	return nil
}

// comesWithNamespace reports whether holt namespace restore brings a volume back. The empty volume stands for a backup.
func (s Surroundings) comesWithNamespace(namespace, volume string) bool {
	if s.Trashed == nil {
		return false
	}
	volumes, exists := s.Trashed(namespace)
	return exists && (volume == "" || slices.Contains(volumes, volume))
}

// PlaceKind says what keeps the data in a Place.
type PlaceKind string

// The values of PlaceKind.
const (
	// Live data is in the claim's own volume, although its node may be down.
	Live PlaceKind = "Live"
	// Retained data has no claim, and never expires.
	Retained PlaceKind = "Retained"
	// Deleting data belongs to a deleted volume that its node has not dealt with yet.
	Deleting PlaceKind = "Deleting"
	InTrash  PlaceKind = "InTrash"
	BackedUp PlaceKind = "BackedUp"
)

// Place is one place where a claim's data may be.
type Place struct {
	Kind PlaceKind
	// Volume is empty for a backup.
	Volume string
	// Time is when the data was last in use, or when it was backed up. It is zero if that is unknown, and for Live data.
	Time time.Time
	// Earlier is set for the data of an earlier namespace with the same name.
	Earlier bool
	// Rejected is set if an administrator has discarded the data, or if it is known to be incomplete or outdated.
	Rejected bool
	// Description names the place and the data's age.
	Description string
	// Step says how to give the claim this data, and Command does that. Command is empty for Live data, and if the operator has
	// to choose among several places.
	Step, Command string
	// NeedsNamespace says that Command works only after the namespace has been created again.
	NeedsNamespace bool

	// found has the data, which is several replicas or one copy. It has no node for a volume that has records.
	found []Found
	// isExact is set unless the data may have lost its claim before Time.
	isExact bool
	// began is when a record began to use the data, or zero if that is unknown.
	began time.Time
}

// Places has the places where a claim's data may be, with the best first.
type Places []Place

// Fallback returns the best place besides the claim's own volume.
func (all Places) Fallback() (best Place, exists bool) {
	at := slices.IndexFunc(all, func(p Place) bool { return p.Kind != Live })
	if at < 0 {
		return Place{}, false
	}
	return all[at], true
}

// Locate ranks the places where the data of a claim may be. The claim need not exist. The order is:
//
//  1. the claim's own volume, unless that is lost; a node that is merely down still has it
//  2. its backup, and unclaimed data, which a restore of the cluster may have taken away from the claim
//  3. the volumes that the claim gave up, and the backup of a deleted claim
//  4. the data of an earlier namespace with the same name
//  5. data that is Rejected
//
// Within each group, the newest data comes first. A backup beats a volume that the claim gave up later, because somebody has
// chosen the volume that was backed up over that one.
func (d Disks) Locate(namespace, name string) Places {
	var own Volume
	if claim := d.around.claim(namespace, name); claim != nil && claim.Spec.VolumeName != "" {
		own = d.around.volume(claim.Spec.VolumeName)
	}
	if ref := own.Claim(); ref == nil || ref.Namespace != namespace || ref.Name != name { // a claim can name any volume
		own = Volume{}
	}
	return d.locate(types.NamespacedName{Namespace: namespace, Name: name}, own, nil)
}

// locate is Locate for a claim with the volume own, which may be zero. It ignores the data on the nodes in without.
func (d Disks) locate(claim types.NamespacedName, own Volume, without []string) (all Places) {
	if !ValidName(claim.Namespace) || !ValidName(claim.Name) {
		return nil
	}
	namespace := d.around.namespace(claim.Namespace)
	namespaceExists := namespace != nil
	for _, p := range d.placesOnDisks(claim, own.Name, without) {
		var mayBeEarlier bool
		p.Earlier, mayBeEarlier = p.isEarlierThan(namespace)
		if !mayBeEarlier || !d.around.HidesEarlier {
			all = append(all, p)
		}
	}
	var backup Backup
	if d.around.Backup != nil {
		backup = d.around.Backup(claim.Namespace, claim.Name)
	}
	if !backup.Taken.IsZero() {
		p := Place{Kind: BackedUp, Time: backup.Taken, isExact: backup.OfDeletedClaim}
		p.Earlier = backup.OfDeletedClaim && (!namespaceExists || p.predates(namespace.CreationTimestamp.Time))
		if !p.Earlier || !d.around.HidesEarlier {
			all = append(all, p)
		}
	}
	if own.Exists() && !d.Lost(own) {
		all = append(all, Place{Kind: Live, Volume: own.Name})
	}
	slices.SortStableFunc(all, comparePlaces)

	isTaken := own.Name != "" || d.around.claim(claim.Namespace, claim.Name) != nil
	for i := range all {
		p := &all[i]
		p.Description = d.describe(*p)
		switch {
		case p.Kind == Live:
		case !namespaceExists && !p.Rejected && d.around.comesWithNamespace(claim.Namespace, p.Volume):
			p.Step = "restore the deleted namespace"
			p.Command = "holt namespace restore " + claim.Namespace
			continue
		case p.Kind == BackedUp:
			p.Step, p.Command = restoreStep(claim, backup, isTaken)
		default:
			p.Step, p.Command = d.adoptStep(claim, *p, own.Name != "")
		}
		if !namespaceExists && p.Kind != Live {
			p.NeedsNamespace = true
			p.Step = "create the namespace again, and " + p.Step
		}
	}
	all.leaveOpenIfUndecided()
	return all
}

// placesOnDisks returns the volumes and the reported data that the claim has used, except for the volume called own.
func (d Disks) placesOnDisks(claim types.NamespacedName, own string, without []string) (all []Place) {
	index := map[piece]int{}
	isReported := map[string]bool{}
	for _, f := range d.byClaim[claim] {
		v := d.around.volume(f.Volume)
		isSnapshot := f.Image != nil && f.Image.Snapshot
		if f.Volume == own || isSnapshot || v.Claim() != nil || slices.Contains(without, f.Node) {
			continue
		}
		isReported[f.Volume] = true
		if at, isReplica := index[pieceOf(f)]; isReplica {
			all[at].found = append(all[at].found, f)
			continue
		}
		index[pieceOf(f)] = len(all)
		all = append(all, placeOf(f))
	}
	if d.around.VolumesOf == nil {
		return all
	}
	for _, v := range d.around.VolumesOf(claim.Namespace, claim.Name) {
		if v.Name == own || isReported[v.Name] || !v.Exists() || !d.hasLost(claim, v) || d.Lost(v) || LabelOf(v.PV).Ephemeral {
			continue
		}
		isElsewhere := func(node string) bool { return !slices.Contains(without, node) }
		if slices.ContainsFunc(v.nodes(), isElsewhere) {
			all = append(all, d.placeOfVolume(v))
		}
	}
	return all
}

// hasLost reports whether the claim that a volume was bound to is gone. The volume's phase follows only a moment later.
func (d Disks) hasLost(claim types.NamespacedName, v Volume) bool {
	if v.Claim() == nil {
		return true
	}
	present := d.around.claim(claim.Namespace, claim.Name)
	return v.PV.Status.Phase == corev1.VolumeBound && (present == nil || present.UID != v.Claim().UID)
}

func placeOf(f Found) Place {
	p := Place{Kind: Retained, Volume: f.Volume, found: []Found{f}, Rejected: f.WasDiscarded() || f.Incomplete || f.Outdated}
	p.Time, p.isExact = f.UnusedSince()
	p.began = f.Claimed
	if f.InTrash() {
		p.Kind = InTrash
	}
	return p
}

func (d Disks) placeOfVolume(v Volume) Place {
	p := placeOf(v.AsFound())
	p.isExact = true
	if p.began.IsZero() {
		p.began = v.PV.CreationTimestamp.Time
	}
	if since := v.PV.Status.LastPhaseTransitionTime; since != nil && v.Claim() == nil {
		p.Time = since.Time
	}
	if !LabelOf(v.PV).Retain {
		p.Kind = Deleting
		p.Rejected = p.Rejected || v.PV.Annotations[DiscardedAnnotation] != ""
	}
	return p
}

// isEarlierThan reports whether data on a disk is from an earlier namespace, certainly or possibly. The namespace may be nil. A restored
// namespace owns the data of the one that it was restored from. Times decide only for a label without a UID, because they come from
// the clocks of different machines.
func (p Place) isEarlierThan(namespace *corev1.Namespace) (certainly, possibly bool) {
	if namespace == nil {
		return true, true
	}
	if uid := p.found[0].NamespaceUID; uid != "" && namespace.UID != "" {
		isOwn := uid == namespace.UID || string(uid) == namespace.Annotations[restorejournal.RestoredFromAnnotation]
		return !isOwn, !isOwn
	}
	created := namespace.CreationTimestamp.Time
	return p.predates(created), p.predates(created) || p.mayPredate(created)
}

// predates reports whether the data lost its claim before a namespace was created. Times have whole seconds, so a tie counts.
func (p Place) predates(created time.Time) bool {
	if !p.isExact && len(p.found) > 0 && !p.found[0].Claimed.IsZero() { // its node may have noticed the loss much later
		return p.found[0].Claimed.Before(created)
	}
	return !p.Time.IsZero() && !p.Time.After(created)
}

// mayPredate reports whether the times leave it open if the data is from an earlier namespace.
func (p Place) mayPredate(created time.Time) bool {
	// releaseDelay is how long after its namespace is gone a volume may still be released or deleted.
	const releaseDelay = time.Minute
	beganBefore := p.began.Before(created)
	if !p.isExact || p.Time.IsZero() {
		return beganBefore // an unknown beginning counts too
	}
	return beganBefore && !p.began.IsZero() && p.Time.Before(created.Add(releaseDelay))
}

// group is the place's number in the comment of Locate.
func (p Place) group() int {
	switch {
	case p.Kind == Live:
		return 1
	case p.Rejected:
		return 5
	case p.Earlier:
		return 4
	case p.isExact:
		return 3
	}
	return 2
}

func comparePlaces(a, b Place) int {
	switch {
	case a.group() != b.group():
		return cmp.Compare(a.group(), b.group())
	case a.Time.IsZero() != b.Time.IsZero(): // data of unknown age may be the newest
		return a.Time.Compare(b.Time)
	}
	return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(a.Volume, b.Volume))
}

// leaveOpenIfUndecided takes the command from the best fallback if other data may just as well have been in use last.
func (all Places) leaveOpenIfUndecided() {
	at := slices.IndexFunc(all, func(p Place) bool { return p.Kind != Live })
	if at < 0 || all[at].Kind != Retained || all[at].isExact {
		return
	}
	var rivals []Found
	for _, p := range all {
		if !p.Rejected && p.Earlier == all[at].Earlier {
			rivals = append(rivals, p.found...)
		}
	}
	ranks := compare(rivals)
	if len(ranks) > 0 && ranks[pieceOf(all[at].found[0])].Recency != UsedLast {
		all[at].Step = "choose among the PVC's Unclaimed data in holt volume list, and adopt it with --replace"
		all[at].Command = ""
	}
}

func (d Disks) describe(p Place) string {
	text := "volume " + p.Volume
	if len(p.found) == 1 && p.found[0].Node != "" {
		text += " on node " + p.found[0].Node
	}
	when := "last used "
	switch p.Kind {
	case Live:
		return "its own " + text
	case BackedUp:
		text = "its backup"
		when = "taken "
	case InTrash:
		text += ", in the trash until " + formatTime(p.found[0].Expires)
	case Deleting:
		text += ", which is being deleted"
	}
	if p.Earlier {
		text += ", from a deleted namespace"
	}
	switch {
	case p.Time.IsZero():
		return text
	case !p.isExact && p.Kind != BackedUp:
		return text + " (" + when + d.ago(p.Time) + " or earlier)"
	}
	return text + " (" + when + d.ago(p.Time) + ")"
}

func (d Disks) ago(t time.Time) string {
	if d.around.Now.IsZero() {
		return "at " + formatTime(t)
	}
	return duration.HumanDuration(max(d.around.Now.Sub(t), 0)) + " ago"
}

func restoreStep(claim types.NamespacedName, backup Backup, claimExists bool) (step, command string) {
	arguments := claim.Name + " -n " + claim.Namespace
	switch {
	case backup.Dump:
		return "load the dump yourself, with the steps that this command prints", "holt volume restore " + arguments
	case claimExists && backup.OfDeletedClaim: // the newest backup may be that of the new, empty claim
		return "choose the backup, and restore it with --in-place and --backup", "holt volume backups " + arguments
	case claimExists:
		return "restore that backup", "holt volume restore " + arguments + " --in-place"
	}
	return "restore that backup", "holt volume restore " + arguments
}

func (d Disks) adoptStep(claim types.NamespacedName, p Place, hasVolume bool) (step, command string) {
	command = AdoptCommand(Volume{Name: p.Volume}, p.found)
	if hasVolume {
		return "stop the PVC's pods, and adopt that volume", command + " --replace"
	}
	return "adopt that volume", ReplaceIfTaken(command, p.Volume, d.around.claim(claim.Namespace, claim.Name))
}

// Offer completes the advice to adopt data whose volume has no claim, so that it agrees with Locate. While the claim in the
// data's label is down, only the best place keeps its command, because people run whatever is printed during an outage.
func (d Disks) Offer(f Found, next, command string) (offeredNext, offeredCommand string) {
	if command == "" || f.Claim == "" {
		return next, command
	}
	claim := d.around.claim(f.Namespace, f.Claim)
	command = ReplaceIfTaken(command, f.Volume, claim)
	namespaceExists := d.around.namespace(f.Namespace) != nil
	if !namespaceExists && f.InTrash() && !placeOf(f).Rejected {
		if !d.around.comesWithNamespace(f.Namespace, f.Volume) {
			return "if you still need it, run kubectl create namespace " + f.Namespace + ", and adopt it", command
		}
		return "restore its namespace if you still need it; for this volume alone, create the namespace and run " + command,
			"holt namespace restore " + f.Namespace
	}
	if claim == nil || claim.Spec.VolumeName == "" || claim.Spec.VolumeName == f.Volume {
		return next, command
	}
	own := d.around.volume(claim.Spec.VolumeName)
	// Only a restore of the state leaves data without any record, and gives the claim back a volume that it had before.
	isOrphan := !f.InTrash() && !d.around.volume(f.Volume).Exists() && !placeOf(f).Rejected
	if isOrphan && own.PV != nil && f.Claimed.After(own.PV.CreationTimestamp.Time) {
		return fmt.Sprintf("PVC %s/%s got this volume after its present one, so it may have NEWER data; to use it, stop the PVC's pods and adopt it",
			f.Namespace, f.Claim), command
	}
	if !own.Exists() || d.Usable(own) {
		return next, command
	}
	places := d.Locate(f.Namespace, f.Claim)
	if len(places) == 0 || places[0].Volume == f.Volume || places[0].Kind == Retained && places[0].Command == "" {
		return next, command
	}
	return fmt.Sprintf("leave it alone, because PVC %s/%s has better data in %s", f.Namespace, f.Claim, places[0].Description), ""
}

// Silent returns the nodes that may hold data which their reports do not show, in alphabetical order.
func (d Disks) Silent() (nodes []string) {
	for node, isReady := range d.ready {
		report, reported := d.reports[node]
		if !isReady || !reported || report.Omitted > 0 || report.Problem != "" || !report.Restored.IsZero() {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// ClaimsWithUnusedData returns the claims of a namespace that any reported data is labeled with, in no particular order.
func (d Disks) ClaimsWithUnusedData(namespace string) (names []string) {
	for claim := range d.byClaim {
		if claim.Namespace == namespace {
			names = append(names, claim.Name)
		}
	}
	return names
}
