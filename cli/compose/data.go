package compose

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/holtapi"
)

// This file decides whether the files of a bind mount are configuration, which is copied at every deploy, or data, which is
// copied once into a PVC. The first of these decides: x-holt's list of data, what is deployed, the user's answer, and :ro.

// dataSetting is the key of a service's x-holt that lists the targets of its mounts with data.
const dataSetting = "data"

// errUnanswered ends an attempt that has questions.
var errUnanswered = errors.New("the project has mounts that may be configuration or data")

// question asks whether the files at a path on the user's machine are data.
type question struct{ source, text string }

// askAboutData has the user answer the questions of an attempt.
func (r *report) askAboutData(o Options) error {
	for _, q := range r.questions {
		if _, isAnswered := o.answers[q.source]; isAnswered {
			continue
		}
		isData, err := o.IsData(q.text)
		if err != nil {
			return err
		}
		o.answers[q.source] = isData
	}
	return nil
}

// dataTargets returns the paths that the service lists as data.
func (s *service) dataTargets() (targets []string) {
	for _, target := range settingList(s.Extensions, dataSetting, "") {
		if target != "" {
			targets = append(targets, path.Clean(target))
		}
	}
	return targets
}

func (s *service) checkDataTargets() {
	for _, target := range s.dataTargets() {
		isMounted := slices.ContainsFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool {
			return v.Type == types.VolumeTypeBind && path.Clean(v.Target) == target
		})
		if !isMounted {
			s.at(extension, dataSetting).reject("the service mounts none of your files at %.200q: "+
				"list the path in the container, such as /data for ./files:/data", target)
		}
	}
}

// isListedAsData reports whether any service lists its mount of a source as data. That holds for all services, so that those
// which only read the files see what the others write.
func (t *translation) isListedAsData(source string) bool {
	return slices.ContainsFunc(t.services, func(s *service) bool {
		return slices.ContainsFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool {
			return v.Source == source && slices.Contains(s.dataTargets(), path.Clean(v.Target))
		})
	})
}

// staysCopy reports whether the service is deployed with a copy of files at the mount's target, and the user has not changed that.
func (s *service) staysCopy(v types.ServiceVolumeConfig) bool {
	pod := s.t.cluster.newestPod(s.w.name)
	if pod == nil || len(pod.Containers) == 0 || s.t.isListedAsData(v.Source) {
		return false
	}
	target := path.Clean(v.Target)
	return slices.ContainsFunc(pod.Containers[0].VolumeMounts, func(m corev1.VolumeMount) bool {
		isCopy := slices.ContainsFunc(pod.Volumes, func(volume corev1.Volume) bool {
			return volume.Name == m.Name && (volume.Secret != nil || volume.ConfigMap != nil)
		})
		// A directory with other mounts inside it is mounted in parts.
		isPart := isBelow(m.MountPath, target) && m.SubPath == path.Join(mountedRoot, m.MountPath[len(target):])
		return isCopy && (m.MountPath == target || isPart)
	})
}

// isText reports whether the content is a single file with text, such as nginx.conf. People rarely add :ro to those, and a
// program that does write to one gets an error and loses nothing. A database is binary, or is created as an empty file.
func (f *directory) isText() bool {
	single, isSingle := f.files["."]
	return isSingle && len(single.data) > 0 && utf8.Valid(single.data) && !bytes.Contains(single.data, []byte{0})
}

// askIfData adds a question for the next attempt. If nobody can be asked, it records an error instead.
func (s *service) askIfData(at key, v types.ServiceVolumeConfig, relative string) {
	if s.t.options.IsData == nil {
		readOnly := "add :ro to the mount"
		if child(at.find().node, "target") != nil {
			readOnly = "add \"read_only: true\" to the mount"
		}
		at.reject("%s is mounted writable, so it may be configuration or data: for a read-only copy whose edits are deployed, %s; "+
			"for a volume that is filled with it once, add \"%s: {%s: [%s]}\" to the service",
			relative, readOnly, extension, dataSetting, v.Target)
		return
	}
	text := fmt.Sprintf("%s: the service %s mounts %s at %s without :ro.", s.t.place(at.find().position), s.Name, relative, v.Target)
	s.t.questions = append(s.t.questions, question{source: v.Source, text: holtapi.Printable(text)})
}
