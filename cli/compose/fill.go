package compose

import (
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

// fillScript copies the directory $1 into the volume $2, if that is empty. The marker file lets the next pod finish an
// interrupted copy.
const fillScript = `[ -d "$1" ] || exit 0
cd "$2"
case $(ls -A) in "" | lost+found) : > .holt-filling ;; esac
[ -e .holt-filling ] || exit 0
cp -a "$1/." .
rm -f .holt-filling`

// fillByAgent has the agent give the volume of the last mount the files and the owner of the image's directory, if it is empty.
func (s *service) fillByAgent(claim, source string) {
	if source == volumeSource && s.t.isUnmarked(claim) {
		return
	}
	s.listLastMountIn(composepod.FillAnnotation)
}

// listLastMountIn adds the volume of the last mount to a list in the pods' annotations.
func (s *service) listLastMountIn(annotation string) { s.addToList(annotation, s.lastMount().Name) }

// addToList adds an item to a list in the pods' annotations.
func (s *service) addToList(annotation, item string) {
	annotations := s.w.template.Annotations
	annotations[annotation] = strings.TrimPrefix(annotations[annotation]+","+item, ",")
}

func (s *service) lastMount() corev1.VolumeMount {
	return s.container.VolumeMounts[len(s.container.VolumeMounts)-1]
}

// fillByScript does the same with an init container. That needs a shell in the image, but also fills a subpath, which the agent
// does not.
func (s *service) fillByScript() {
	m := s.lastMount()
	const place = "/.holt-volume"
	s.pod.InitContainers = append(s.pod.InitContainers, corev1.Container{
		Name: join("fill", hash(nil, m.MountPath)), ImagePullPolicy: s.container.ImagePullPolicy, Resources: s.container.Resources,
		Command:         Literals([]string{"/bin/sh", "-ec", fillScript, "fill", m.MountPath, place}),
		VolumeMounts:    []corev1.VolumeMount{{Name: m.Name, SubPath: m.SubPath, MountPath: place}},
		SecurityContext: &corev1.SecurityContext{RunAsUser: new(int64(0)), SeccompProfile: s.container.SecurityContext.SeccompProfile},
	})
}
