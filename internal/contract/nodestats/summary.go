package nodestats

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// Summary is the whole answer.
type Summary struct {
	Node Node  `json:"node"`
	Pods []Pod `json:"pods"`
}

// Node is the machine.
type Node struct {
	NodeName  string      `json:"nodeName"`
	StartTime metav1.Time `json:"startTime"`
	CPU       *CPU        `json:"cpu,omitempty"`
	Memory    *Memory     `json:"memory,omitempty"`
	// FS is the file system of the agent's data, where pods write.
	FS      *FS      `json:"fs,omitempty"`
	Runtime *Runtime `json:"runtime,omitempty"`
	PIDs    *PIDs    `json:"rlimit,omitempty"`
}

// Runtime is what the images are on.
type Runtime struct {
	ImageFS *FS `json:"imageFs,omitempty"`
}

// PIDs are the process IDs of the node.
type PIDs struct {
	Time metav1.Time `json:"time"`
	// Most is how many there can be at a time; Used counts threads, which have one each.
	Most *int64 `json:"maxpid,omitempty"`
	Used *int64 `json:"curproc,omitempty"`
}

// Pod is one pod and its containers.
type Pod struct {
	PodRef     PodRef      `json:"podRef"`
	StartTime  metav1.Time `json:"startTime"`
	Containers []Container `json:"containers"`
	CPU        *CPU        `json:"cpu,omitempty"`
	Memory     *Memory     `json:"memory,omitempty"`
	// Network is nil for a pod in the host's network.
	Network *Network `json:"network,omitempty"`
	// Volumes are the emptyDirs on the disk, and the claims.
	Volumes []Volume `json:"volume,omitempty"`
	// Disk is what the pod takes of FS: what its containers have written, their logs, and its emptyDirs.
	Disk      *FS        `json:"ephemeral-storage,omitempty"`
	Processes *Processes `json:"process_stats,omitempty"`
}

// Volume is what a volume takes.
type Volume struct {
	FS    `json:",inline"`
	Name  string    `json:"name"`
	Claim *ClaimRef `json:"pvcRef,omitempty"`
}

// ClaimRef names a PersistentVolumeClaim.
type ClaimRef struct {
	Name      string `json:"name"`
	Namespace string `json:"namespace"`
}

// Claims returns the file systems of the claims that the node's pods have mounted.
func (s *Summary) Claims() map[ClaimRef]FS {
	all := map[ClaimRef]FS{}
	for _, pod := range s.Pods {
		for _, v := range pod.Volumes {
			if v.Claim != nil {
				all[*v.Claim] = v.FS
			}
		}
	}
	return all
}

// Network has a pod's link twice: as the default one, and in the list of all.
type Network struct {
	Time       metav1.Time `json:"time"`
	Interface  `json:",inline"`
	Interfaces []Interface `json:"interfaces"`
}

// Interface counts the traffic of a link.
type Interface struct {
	Name     string `json:"name"`
	RxBytes  uint64 `json:"rxBytes"`
	RxErrors uint64 `json:"rxErrors"`
	TxBytes  uint64 `json:"txBytes"`
	TxErrors uint64 `json:"txErrors"`
}

// Processes counts those of a pod.
type Processes struct {
	Count *uint64 `json:"process_count,omitempty"`
}

// PodRef names a pod.
type PodRef struct {
	Name      string    `json:"name"`
	Namespace string    `json:"namespace"`
	UID       types.UID `json:"uid"`
}

// Container is one attempt of a container.
type Container struct {
	Name      string      `json:"name"`
	StartTime metav1.Time `json:"startTime"`
	CPU       *CPU        `json:"cpu,omitempty"`
	Memory    *Memory     `json:"memory,omitempty"`
	// Rootfs is what the container has written besides its volumes.
	Rootfs *FS `json:"rootfs,omitempty"`
	Logs   *FS `json:"logs,omitempty"`
}

// FS is a file system, or what something takes of one, in bytes and inodes.
type FS struct {
	Time           metav1.Time `json:"time"`
	AvailableBytes *uint64     `json:"availableBytes,omitempty"`
	CapacityBytes  *uint64     `json:"capacityBytes,omitempty"`
	UsedBytes      *uint64     `json:"usedBytes,omitempty"`
	InodesFree     *uint64     `json:"inodesFree,omitempty"`
	Inodes         *uint64     `json:"inodes,omitempty"`
	InodesUsed     *uint64     `json:"inodesUsed,omitempty"`
}

// CPU is the processor time that was taken.
type CPU struct {
	// Time is when it was measured.
	Time metav1.Time `json:"time"`
	// UsageNanoCores is the rate between the last two measurements, in billionths of a processor; nil before the second.
	UsageNanoCores *uint64 `json:"usageNanoCores,omitempty"`
	// UsageCoreNanoSeconds is the sum since the start.
	UsageCoreNanoSeconds *uint64 `json:"usageCoreNanoSeconds,omitempty"`
}

// Memory is in bytes.
type Memory struct {
	Time metav1.Time `json:"time"`
	// AvailableBytes is what the node has left; for pods it is not said.
	AvailableBytes *uint64 `json:"availableBytes,omitempty"`
	UsageBytes     *uint64 `json:"usageBytes,omitempty"`
	// WorkingSetBytes is UsageBytes without what of files was not used for a while: what cannot be had back at once.
	WorkingSetBytes *uint64 `json:"workingSetBytes,omitempty"`
	RSSBytes        *uint64 `json:"rssBytes,omitempty"`
}
