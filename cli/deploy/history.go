package deploy

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"
)

const (
	maxReleases = 5
	// maxHistoryBytes leaves room for the rest of a ConfigMap. maxUnpackedBytes bounds what a damaged one expands to.
	maxHistoryBytes  = 900 << 10
	maxUnpackedBytes = 32 << 20
	historyKey       = "releases.json.gz"
	// wholeProject stands for all services in history.Unfinished.
	wholeProject = "*"
)

// restorableKinds are the kinds that a rollback may write. They hold neither data nor Secret values, grant no rights, and the
// role edit may write all of them. That matters because this role can also change the history that an administrator rolls back to.
var restorableKinds = []schema.GroupKind{deploymentKind, statefulSetKind, daemonSetKind, cronJobKind, serviceKind, ingressKind,
	policyKind, routeKind, configMapKind, {Group: "autoscaling", Kind: "HorizontalPodAutoscaler"}, {Group: "policy", Kind: "PodDisruptionBudget"}}

// history is the ConfigMap with a project's last good deploys. Its exported fields are stored as compressed JSON.
type history struct {
	// Releases has the newest first.
	Releases []release `json:"releases"`
	// Unfinished names the services of the deploys that have begun since then, but have not succeeded.
	Unfinished []string `json:"unfinished,omitempty"`

	namespace, name string
	version         string // as in record
}

// release is a deploy that has succeeded.
type release struct {
	Time    time.Time         `json:"time"`
	Stages  [][]object        `json:"stages"`
	Pins    map[string]string `json:"pins,omitempty"`
	Compose bool              `json:"compose,omitempty"`
	// Finished names the Deployments in Stages that had run to their end.
	Finished []string `json:"finished,omitempty"`
	// Omitted names the objects of a project of manifests that a rollback does not restore.
	Omitted []string `json:"omitted,omitempty"`
}

func (h *history) key() object { return newObject(configMapKind, h.namespace, h.name) }

// readReleases reads the history. A damaged one counts as empty, because it must not keep anyone from deploying.
func (r *run) readReleases(ctx context.Context) error {
	r.history = &history{namespace: r.record.namespace, name: r.record.name + ".releases"}
	live, err := r.cluster.Get(ctx, r.history.key())
	if err != nil || live == nil {
		return err
	}
	r.history.version = live.GetResourceVersion()
	if err := r.history.unpack(typed[corev1.ConfigMap](live.Object).BinaryData[historyKey]); err != nil {
		r.history.Releases = nil
		r.say("Warning: %s is damaged, so the earlier deploys cannot be restored: %v", keyOf(live), err)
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
	for _, earlier := range h.Releases {
		for _, u := range slices.Concat(earlier.Stages...) {
			if u == nil || !h.mayRestore(u) {
				return errors.New("it has an object that a rollback must not write")
			}
		}
	}
	return nil
}

func (h *history) mayRestore(u object) bool {
	// Some of Holt's own ConfigMaps are protected from the role edit.
	isHolts := is(u, configMapKind) && strings.HasPrefix(u.GetName(), "holt-")
	return u.GetNamespace() == h.namespace && is(u, restorableKinds...) && !isHolts
}

// saveHistory drops the oldest releases until the rest fits.
func (r *run) saveHistory(ctx context.Context) error {
	h := r.history
	for {
		plain, err := json.Marshal(h)
		if err != nil {
			return err
		}
		var packed bytes.Buffer
		writer := gzip.NewWriter(&packed)
		_, _ = writer.Write(plain) // writing to a buffer cannot fail
		_ = writer.Close()
		if packed.Len() <= maxHistoryBytes && len(plain) <= maxUnpackedBytes {
			u := h.key()
			u.Object["binaryData"] = map[string]any{historyKey: base64.StdEncoding.EncodeToString(packed.Bytes())}
			return r.cluster.Apply(ctx, u)
		}
		if len(h.Releases) == 1 {
			r.say("Warning: the project is too large to be saved for holt project rollback.")
		}
		h.Releases = h.Releases[:len(h.Releases)-1]
	}
}

// markUnfinished notes that the project may no longer be what its newest release says. A rollback also drops the releases that it
// leaves behind, so that it has the same target if it must be repeated.
func (r *run) markUnfinished(ctx context.Context) error {
	h := r.history
	begun := []string{wholeProject}
	if r.selected != nil {
		begun = sets.List(r.selected)
	}
	if r.target != nil {
		h.Releases = h.Releases[h.targetIndex():]
	}
	h.Unfinished = sets.List(sets.New(h.Unfinished...).Insert(begun...))
	return r.saveHistory(ctx)
}

// targetIndex returns the index of the release that a rollback restores. It may be past the last one.
func (h *history) targetIndex() int {
	if len(h.Unfinished) > 0 {
		return 0
	}
	return 1
}

// saveRelease records a deploy that has succeeded.
func (r *run) saveRelease(ctx context.Context) error {
	h := r.history
	if len(r.held) > 0 {
		return nil
	}
	h.Unfinished = slices.DeleteFunc(h.Unfinished, r.isSelected)
	// Without an earlier release, a partial deploy knows too little about the project.
	if r.target == nil && (r.selected == nil || len(h.Releases) > 0) {
		r.addRelease(r.newRelease())
	}
	if err := r.saveHistory(ctx); err != nil {
		return fmt.Errorf("the new version is running, but could not be saved for a rollback: %w", err)
	}
	return nil
}

// addRelease leaves out a deploy that has changed nothing. One that has only run a new Job counts, or a rollback would undo the
// deploy before it. Another run of the same Compose Job does not, because it is no new version.
func (r *run) addRelease(latest release) {
	h := r.history
	saved := objectsByKey(latest.Stages)
	changesOthers := slices.ContainsFunc(r.objects(), func(u object) bool {
		isRerun := latest.Compose && is(u, jobKind) && r.replaced[keyOf(u)] != nil
		isContent := latest.Compose && is(u, secretKind) // new content also changes the workloads that use it
		return saved[keyOf(u)] == "" && r.changed.Has(keyOf(u).String()) && !isRerun && !isContent
	})
	if len(h.Releases) > 0 && !changesOthers && reflect.DeepEqual(objectsByKey(h.Releases[0].Stages), saved) {
		return
	}
	h.Releases = slices.Insert(h.Releases, 0, latest)
	h.Releases = h.Releases[:min(len(h.Releases), maxReleases)]
}

func objectsByKey(stages [][]object) map[key]string {
	all := map[key]string{}
	for _, u := range slices.Concat(stages...) {
		text, _ := u.MarshalJSON() // it was decoded from JSON
		all[keyOf(u)] = string(text)
	}
	return all
}

// newRelease returns what this deploy has applied. A partial deploy adds the rest from the release before.
func (r *run) newRelease() release {
	latest := release{Time: time.Now(), Pins: maps.Clone(r.record.pins), Compose: r.project.compose != nil}
	for _, stage := range r.stages {
		var saved []object
		for _, u := range stage {
			if r.finished[keyOf(u)] {
				latest.Finished = append(latest.Finished, u.GetName())
			}
			switch {
			case r.history.mayRestore(u):
				saved = append(saved, u)
			case !latest.Compose && !is(u, jobKind) && !is(u, neverPruned...):
				latest.Omitted = append(latest.Omitted, keyOf(u).String())
			}
		}
		latest.Stages = append(latest.Stages, saved)
	}
	if r.selected == nil {
		return latest
	}
	applied := objectsByKey(r.stages)
	for _, name := range r.history.Releases[0].Finished {
		if applied[key{deploymentKind, r.record.namespace, name}] == "" {
			latest.Finished = append(latest.Finished, name)
		}
	}
	for i, stage := range r.history.Releases[0].Stages {
		if i == len(latest.Stages) {
			latest.Stages = append(latest.Stages, nil)
		}
		others := slices.DeleteFunc(slices.Clone(stage), func(u object) bool { return applied[keyOf(u)] != "" })
		latest.Stages[i] = append(latest.Stages[i], others...)
	}
	return latest
}

// composeWorkloads returns the objects of all releases whose Secrets and ConfigMaps must be kept.
func (h *history) composeWorkloads() (all []object) {
	for _, earlier := range h.Releases {
		if earlier.Compose {
			all = append(all, slices.Concat(earlier.Stages...)...)
		}
	}
	return all
}
