package nodestats

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// Summary holds all measurements of a node and its pods.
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

// Runtime describes the file system that holds the images.
type Runtime struct {
	ImageFS *FS `json:"imageFs,omitempty"`
}

// PIDs are the process IDs of the node.
type PIDs struct {
	Time metav1.Time `json:"time"`
	// Most is the limit on process IDs. Used counts threads, because each thread takes one ID.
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
	// Disk is the pod's usage of the node's FS: the files that its containers wrote, their logs, and its emptyDirs.
	Disk      *FS        `json:"ephemeral-storage,omitempty"`
	Processes *Processes `json:"process_stats,omitempty"`
}

// Volume is the disk usage of one volume.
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

// Processes counts the processes of a pod.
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

// FS describes a file system, or the part of it that something uses, in bytes and inodes.
type FS struct {
	Time           metav1.Time `json:"time"`
	AvailableBytes *uint64     `json:"availableBytes,omitempty"`
	CapacityBytes  *uint64     `json:"capacityBytes,omitempty"`
	UsedBytes      *uint64     `json:"usedBytes,omitempty"`
	InodesFree     *uint64     `json:"inodesFree,omitempty"`
	Inodes         *uint64     `json:"inodes,omitempty"`
	InodesUsed     *uint64     `json:"inodesUsed,omitempty"`
}

// CPU is a measurement of processor usage.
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
	// AvailableBytes is the memory that the node has left. It is not set for pods.
	AvailableBytes *uint64 `json:"availableBytes,omitempty"`
	UsageBytes     *uint64 `json:"usageBytes,omitempty"`
	// WorkingSetBytes is UsageBytes minus the inactive file cache, so it is the memory that cannot be reclaimed at once.
	WorkingSetBytes *uint64 `json:"workingSetBytes,omitempty"`
	RSSBytes        *uint64 `json:"rssBytes,omitempty"`
}
