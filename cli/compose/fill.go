package compose

import (
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
)

// databaseDirs are empty in the usual images, whose entrypoints set the owner if they start as root.
const databaseDirs = "/var/lib/postgresql /var/lib/postgresql/data /var/lib/mysql /data/db"

// fillScript copies the directory $1 into the volume $2, if that is empty. The marker file lets the next pod finish an
// interrupted copy.
const fillScript = `[ -d "$1" ] || exit 0
cd "$2"
case $(ls -A) in "" | lost+found) : > .holt-filling ;; esac
[ -e .holt-filling ] || exit 0
cp -a "$1/." .
rm -f .holt-filling`

// fill gives an empty volume the files and the owner of the image's directory, as Docker does.
// Users must ask for it, because it fails in an image without a shell.
func (s *service) fill(m corev1.VolumeMount) {
	const place = "/.holt-volume"
	s.pod.InitContainers = append(s.pod.InitContainers, corev1.Container{
		Name: join("fill", hash(nil, m.MountPath)), ImagePullPolicy: s.container.ImagePullPolicy, Resources: s.container.Resources,
		Command:         literals([]string{"/bin/sh", "-ec", fillScript, "fill", m.MountPath, place}),
		VolumeMounts:    []corev1.VolumeMount{{Name: m.Name, SubPath: m.SubPath, MountPath: place}},
		SecurityContext: &corev1.SecurityContext{RunAsUser: new(int64(0)), SeccompProfile: s.container.SecurityContext.SeccompProfile},
	})
}

func (s *service) noteEmpty(at key, v types.ServiceVolumeConfig) {
	if !valueOf(v.Volume).NoCopy && (s.runsAsNonRoot() || !slices.Contains(strings.Fields(databaseDirs), v.Target)) {
		at.note("a new volume does not inherit the image's files or ownership at %s: to copy them, use a named volume with %s: {fill: true}; to start empty, add :nocopy",
			v.Target, extension)
	}
}
