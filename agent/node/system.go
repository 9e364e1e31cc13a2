package node

import (
	"bufio"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// maxPods is how many pods a node takes, as in Kubernetes.
const maxPods = 110

// KubeVersion is the version of Kubernetes whose nodes this one behaves like.
const KubeVersion = "v1.37.2+holt"

// systemInfo reads the machine's identity and versions. Fields that cannot be read stay empty, as in Kubernetes.
func systemInfo(version string) corev1.NodeSystemInfo {
	var u unix.Utsname
	_ = unix.Uname(&u) // cannot fail with a valid buffer
	return corev1.NodeSystemInfo{
		MachineID:               firstLine("/etc/machine-id"),
		SystemUUID:              firstLine("/sys/class/dmi/id/product_uuid"),
		BootID:                  firstLine("/proc/sys/kernel/random/boot_id"),
		KernelVersion:           unix.ByteSliceToString(u.Release[:]),
		OSImage:                 osImage(),
		OperatingSystem:         runtime.GOOS,
		Architecture:            runtime.GOARCH,
		ContainerRuntimeVersion: "holt://" + version,
		KubeletVersion:          KubeVersion,
		RunningInUserNamespace:  inUserNamespace("/proc/self/ns/user"),
	}
}

// initialUserNamespace is the inode number that the kernel reserves for the machine's own user namespace.
const initialUserNamespace = 0xEFFFFFFD

// inUserNamespace reports whether the file refers to a user namespace other than the machine's. It returns nil if that is
// unknown.
func inUserNamespace(file string) *bool {
	var stat unix.Stat_t
	if err := unix.Stat(file, &stat); err != nil {
		return nil
	}
	return new(stat.Ino != initialUserNamespace)
}

func firstLine(path string) string {
	data, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	line, _, _ := strings.Cut(string(data), "\n")
	return strings.TrimSpace(line)
}

// osImage returns the name of the distribution, or "Linux" if it cannot be read.
func osImage() string {
	f, err := os.Open("/etc/os-release")
	if err != nil {
		return "Linux"
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		if name, ok := strings.CutPrefix(lines.Text(), "PRETTY_NAME="); ok {
			return strings.Trim(name, `"`)
		}
	}
	return "Linux"
}

// Capacity measures the node's resources. dir must be on the disk that pods use.
func Capacity(dir string) (corev1.ResourceList, error) {
	var s unix.Sysinfo_t
	if err := unix.Sysinfo(&s); err != nil {
		return nil, fmt.Errorf("read the memory size: %w", err)
	}
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return nil, fmt.Errorf("read the disk size of %s: %w", dir, err)
	}
	cpu := int64(runtime.NumCPU()) * 1000
	memory := int64(s.Totalram) * int64(s.Unit)
	disk := int64(fs.Blocks) * fs.Bsize
	capacity := list(cpu, memory, disk)
	// Huge pages that cannot be read are left out, which is not an error.
	maps.Copy(capacity, hugepages())
	return capacity, nil
}

// hugepages returns the memory that the kernel has set aside for huge pages, by page size. It leaves out a size whose files
// cannot be read or parsed.
func hugepages() corev1.ResourceList {
	const dir = "/sys/kernel/mm/hugepages"
	out := corev1.ResourceList{}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return out // the kernel has no huge pages
	}
	for _, e := range entries {
		var kib int64
		if _, err := fmt.Sscanf(e.Name(), "hugepages-%dkB", &kib); err != nil {
			continue
		}
		count, err := strconv.ParseInt(firstLine(filepath.Join(dir, e.Name(), "nr_hugepages")), 10, 64)
		if err != nil {
			continue
		}
		page := resource.NewQuantity(kib<<10, resource.BinarySI)
		out[corev1.ResourceName(corev1.ResourceHugePagesPrefix+page.String())] = *resource.NewQuantity(count*kib<<10, resource.BinarySI)
	}
	return out
}

func list(milliCPU, memory, disk int64) corev1.ResourceList {
	return corev1.ResourceList{
		corev1.ResourceCPU:              *resource.NewMilliQuantity(milliCPU, resource.DecimalSI),
		corev1.ResourceMemory:           *resource.NewQuantity(memory, resource.BinarySI),
		corev1.ResourceEphemeralStorage: *resource.NewQuantity(disk, resource.BinarySI),
		corev1.ResourcePods:             *resource.NewQuantity(maxPods, resource.DecimalSI),
	}
}
