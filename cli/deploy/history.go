package deploy

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
)

const (
	maxReleases = 10
	// maxHistoryBytes leaves room for the rest of a ConfigMap. maxUnpackedBytes bounds what a damaged one expands to.
	maxHistoryBytes  = 900 << 10
	maxUnpackedBytes = 32 << 20
	historyKey       = "releases.json.gz"
	// wholeProject stands for all services in history.Unfinished.
	wholeProject = "*"
)

// restorableKinds are the kinds that a rollback may write. They hold neither data nor Secret values, grant no rights, and the
// role edit may write all of them. That matters because this role can also change the history that an administrator rolls back to.
var restorableKinds = []schema.GroupKind{apply.Deployment, apply.StatefulSet, apply.DaemonSet, apply.CronJob, apply.Service, apply.Ingress,
	policyKind, routeKind, apply.ConfigMap, autoscalerKind, {Group: "policy", Kind: "PodDisruptionBudget"}}

// history is the ConfigMap with a project's last good deploys. Its exported fields are stored as compressed JSON.
type history struct {
	// Releases has the newest first.
	Releases []release `json:"releases"`
	// Unfinished names the services of the deploys that have begun since then, but have not succeeded.
	Unfinished []string `json:"unfinished,omitempty"`
	// Running is Releases[0] with the services that have been deployed alone since, while others were unfinished. It is usually nil.
	Running *release `json:"running,omitempty"`
	// RollingBackTo is the release of a rollback that has begun and not succeeded, so that another rollback has the same target.
	RollingBackTo int `json:"rollingBackTo,omitempty"`
	// Attempts counts the plans that have begun to change the project, so that even one that fails makes all other plans outdated.
	Attempts int `json:"attempts,omitempty"`
	// Migrations names the workloads that may have migrated data since the project was last good as a whole.
	Migrations []string `json:"migrations,omitempty"`
	// IsAbandoned is set from the beginning of a deploy until it has been taken back, or the project is good as a whole. The pods that
	// serve may then be newer than the last good release.
	IsAbandoned bool `json:"abandoned,omitempty"`
	// GoodCopies has the copies with the last good values of Secrets, and of ConfigMaps that no release has. v0.4.0 does not know
	// the copies, and voids them by dropping this field.
	GoodCopies map[string]copyReference `json:"goodCopies,omitempty"`
	// RemovedClaims names the PVCs whose data holt project remove --volumes has given up, as NAMESPACE/NAME, until they exist again.
	RemovedClaims []string `json:"removedClaims,omitempty"`
	// Baseline is that of the first deploy that has neither succeeded nor been taken back.
	Baseline *baseline `json:"baseline,omitempty"`

	namespace, name string
	// stored is the ConfigMap that was read, or nil. saved is the JSON that the cluster has.
	stored object
	saved  []byte
}

// release is a deploy or a rollback after which the whole project was good.
type release struct {
	Summary
	// StableNames is set unless some of the release is from before Compose services had stable addresses.
	StableNames bool `json:"stableNames,omitempty"`

	Stages  [][]object        `json:"stages"`
	Pins    map[string]string `json:"pins,omitempty"`
	Compose bool              `json:"compose,omitempty"`
	// Finished names the Deployments in Stages that had run to their end.
	Finished []string `json:"finished,omitempty"`
	// Omitted names the objects of a project of manifests that a rollback does not restore.
	Omitted []string `json:"omitted,omitempty"`
}

func (h *history) key() object { return newObject(apply.ConfigMap, h.namespace, h.name) }

func (r *release) objects() []object { return slices.Concat(r.Stages...) }

// read fills the history from its ConfigMap. After an error it is empty.
func (h *history) read(live state) error {
	h.stored = live.get(h.key())
	if h.stored == nil {
		return nil
	}
	if err := h.unpack(dataOf(h.stored)[historyKey]); err != nil {
		h.Releases = nil
		h.Running = nil
		return err
	}
	h.saved, _ = json.Marshal(h)                  // it was decoded from JSON
	if len(h.Unfinished) > 0 && h.Attempts == 0 { // v0.4.0 saves neither Attempts nor Migrations
		h.Migrations = []string{"an unfinished deploy with Holt v0.4.0"}
	}
	// A service can finish long after its deploy. It is still the release's version unless another deploy has begun.
	for _, u := range h.running().objects() {
		if len(h.Unfinished) == 0 && hasFinished(live.get(u)) && !h.running().hadFinished(u) {
			h.running().Finished = append(h.running().Finished, u.GetName())
		}
	}
	return nil
}

func (h *history) unpack(packed []byte) error {
	reader, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return err
	}
	if err := json.NewDecoder(io.LimitReader(reader, maxUnpackedBytes)).Decode(h); err != nil {
		return err
	}
	last := 0
	for i := range slices.Backward(h.Releases) { // v0.4.0 did not number them
		last = cmp.Or(h.Releases[i].Number, last+1)
		h.Releases[i].Number = last
	}
	for _, earlier := range h.all() {
		for _, u := range earlier.objects() {
			if u == nil || !h.mayRestore(u) {
				return errors.New("it has an object that a rollback must not write")
			}
			if earlier.Compose && isStoppable(u) && len(templateOf(u).Spec.Containers) == 0 {
				return errors.New("it has a workload without containers")
			}
		}
	}
	return nil
}

func (h *history) mayRestore(u object) bool { return is(u, restorableKinds...) && h.isInReach(u) }

// isInReach reports whether a user who can change the history could write an object too.
func (h *history) isInReach(u object) bool {
	// Some of Holt's own ConfigMaps and Secrets are protected from the role edit.
	isHolts := is(u, apply.ConfigMap, apply.Secret) && strings.HasPrefix(u.GetName(), "holt-")
	return u.GetNamespace() == h.namespace && !isHolts
}

// all returns the releases and Running.
func (h *history) all() []release {
	return append(slices.Clone(h.Releases), *cmp.Or(h.Running, &release{}))
}

// running returns the last good version of each service. It is empty if there is no release.
func (h *history) running() *release {
	if len(h.Releases) == 0 {
		return &release{}
	}
	return cmp.Or(h.Running, &h.Releases[0])
}

// composeObjects returns the objects of all releases whose Secrets and ConfigMaps must be kept.
func (h *history) composeObjects() (all []object) {
	for _, earlier := range h.all() {
		if earlier.Compose {
			all = append(all, earlier.objects()...)
		}
	}
	return all
}

// target returns the release with a number. For 0 it returns the last good one, or the one before if that is running.
// The error continues a sentence about the project.
func (h *history) target(number int) (*release, error) {
	number = cmp.Or(number, h.RollingBackTo)
	for i := range h.Releases {
		r := &h.Releases[i]
		isEarlier := r.Number < cmp.Or(h.Releases[0].Restores, h.Releases[0].Number)
		if r.Number == number || number == 0 && (isEarlier || len(h.Unfinished) > 0) {
			return r, nil
		}
	}
	if number != 0 {
		return nil, fmt.Errorf("has no saved release %d: choose one that holt project releases lists", number)
	}
	return nil, errors.New("has no earlier good deploy on record: deploy the earlier files")
}

// pack returns the ConfigMap to store, or nil if the cluster has it already. It drops the oldest releases until the rest fits.
func (h *history) pack() (object, error) {
	for {
		plain, err := json.Marshal(h)
		if err != nil || bytes.Equal(plain, h.saved) {
			return nil, err
		}
		var packed bytes.Buffer
		writer := gzip.NewWriter(&packed)
		_, _ = writer.Write(plain) // writing to a buffer cannot fail
		_ = writer.Close()
		if packed.Len() <= maxHistoryBytes && len(plain) <= maxUnpackedBytes {
			h.saved = plain
			u := h.key()
			u.Object["binaryData"] = map[string]any{historyKey: base64.StdEncoding.EncodeToString(packed.Bytes())}
			return u, nil
		}
		if len(h.Releases) == 0 {
			return nil, fmt.Errorf("%s is too large even without releases: delete it", keyOf(h.key()))
		}
		h.Releases = h.Releases[:len(h.Releases)-1]
		if len(h.Releases) == 0 {
			h.Running = nil
		}
	}
}

// begin notes that the project may no longer be what its newest release says.
func (h *history) begin(p *planner) {
	h.RollingBackTo = 0
	if p.rollback != nil {
		h.RollingBackTo = p.rollback.Number
	}
	if !p.changesNothing() {
		h.Attempts++
		h.IsAbandoned = true
		h.Unfinished = sets.List(sets.New(h.Unfinished...).Insert(p.selection.names()...))
	}
}

// baselineFor returns the saved baseline if the selection has all of its services, and nil otherwise. A deploy of fewer services
// may be unable to repair the sites.
func (h *history) baselineFor(s selection) *baseline {
	isLeftOut := func(service string) bool { return !s.has(service) }
	if h.Baseline == nil || slices.ContainsFunc(h.Baseline.Services, isLeftOut) {
		return nil
	}
	return h.Baseline
}

// dropBaseline forgets the saved baseline if it is the given one.
func (h *history) dropBaseline(b *baseline) {
	if h.Baseline == b {
		h.Baseline = nil
	}
}

// finish records a plan that has succeeded. It returns the new release, or nil if the plan has made none.
func (h *history) finish(p *planner, live state) *release {
	h.RollingBackTo = 0
	h.GoodCopies = nil
	h.forgetRemovedClaims(live)
	h.dropBaseline(h.baselineFor(p.selection))
	h.Unfinished = slices.DeleteFunc(h.Unfinished, p.selection.has)
	if p.selection != nil && len(h.Releases) == 0 { // it knows too little about the project
		return nil
	}
	latest := h.newRelease(p, live)
	if len(h.Unfinished) > 0 {
		h.Running = &latest
		return nil
	}
	h.Running = nil
	h.IsAbandoned = false
	previous := h.running()
	latest.Number = previous.Number + 1
	latest.Changes = h.changes(p, &latest)
	goesBack := p.rollback != nil && p.rollback.Number != previous.Number
	isSameRelease := len(latest.Changes) == 0 && len(h.Releases) > 0 && !goesBack
	// A task that runs again makes no release, so it counts as a migration until there is one.
	rerunsTask := slices.ContainsFunc(p.steps(), func(s *step) bool { return s.run != nil && s.mayMigrate() })
	keepsMigrations := isSameRelease && p.rollback == nil && (rerunsTask || p.changesNothing())
	if !keepsMigrations {
		h.Migrations = nil
	}
	if isSameRelease {
		return nil
	}
	h.Releases = slices.Insert(h.Releases, 0, latest)
	h.Releases = h.Releases[:min(len(h.Releases), maxReleases)]
	return &h.Releases[0]
}

// newRelease returns what a plan has applied, and the last good versions of the objects that it has left out.
func (h *history) newRelease(p *planner, live state) release {
	latest := release{Summary: Summary{Time: time.Now()}, Pins: maps.Clone(p.project.record.pins), Compose: p.isCompose, StableNames: !p.lacksRules}
	if p.rollback != nil {
		latest.Restores = cmp.Or(p.rollback.Restores, p.rollback.Number)
		latest.Commit = p.rollback.Commit
		latest.Omitted = p.rollback.Omitted
		latest.StableNames = h.running().StableNames
	}
	isKeptForProfile := func(u object) bool {
		return slices.ContainsFunc(p.leftovers, func(l *step) bool { return l.reason == keptForProfile && keyOf(l.live) == keyOf(u) })
	}
	applied := byKey(p.objects())
	latest.Stages = make([][]object, max(len(p.version.stages), len(h.running().Stages)))
	for i, stage := range p.version.stages {
		for _, u := range stage {
			if h.mayRestore(u) {
				latest.Stages[i] = append(latest.Stages[i], u)
			} else if !p.isCompose && !is(u, apply.Job) && !is(u, neverPruned...) && u.GetName() != p.project.record.name {
				latest.Omitted = append(latest.Omitted, keyOf(u).String())
			}
		}
	}
	for i, stage := range h.running().Stages {
		for _, u := range stage {
			isLeftOut := p.selection != nil || isKeptForProfile(u) || p.rollback != nil && hasFinished(live.get(u))
			if applied[keyOf(u)] == nil && isLeftOut {
				latest.Stages[i] = append(latest.Stages[i], u)
				latest.StableNames = latest.StableNames && h.running().StableNames
			}
		}
	}
	for _, u := range latest.objects() {
		if hasFinished(live.get(u)) {
			latest.Finished = append(latest.Finished, u.GetName())
		}
	}
	return latest
}

// changes says how a new release differs from the one before. A deploy that has only run a new Job counts, or a rollback would undo
// the deploy before it. Another run of the same Compose Job does not, because it is no new version.
func (h *history) changes(p *planner, latest *release) (texts []string) {
	before := byKey(h.running().objects())
	var steps []*step
	for _, u := range latest.objects() {
		s := &step{action: changes, object: u, live: before[keyOf(u)]}
		if s.live == nil {
			s.action = creates
		} else if equality.Semantic.DeepEqual(s.live, u) {
			s.action = leavesAlone
		}
		steps = append(steps, s)
		delete(before, keyOf(u))
	}
	for _, u := range inOrder(before) {
		steps = append(steps, &step{action: prunes, object: u})
	}
	for _, s := range p.steps() {
		isRerun := p.isCompose && s.action == replaces
		if !h.mayRestore(s.object) && !isRerun && !is(s.object, apply.Namespace) {
			steps = append(steps, s)
		}
	}
	for _, l := range summarize(steps, p.isCompose) {
		texts = append(texts, string(l.action)+" "+l.String())
	}
	return texts
}
