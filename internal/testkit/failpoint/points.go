package failpoint

// Point is a place in the program.
type Point string

// The steps of a pod on its node, each right after it was done.
const (
	PodRecorded    Point = "pod-recorded"
	SandboxNoted   Point = "sandbox-noted"
	ShimStarted    Point = "shim-started"
	Linked         Point = "linked"
	GroundPrepared Point = "ground-prepared"
	AttemptNoted   Point = "attempt-noted"
	RootfsMounted  Point = "rootfs-mounted"
	Created        Point = "container-created"
	Started        Point = "container-started"
)

// The steps of stopping a pod.
const (
	Stopping     Point = "stopping-noted"
	ShutDown     Point = "shim-shut-down"
	CleanedUp    Point = "shim-cleaned-up"
	Detached     Point = "link-detached"
	DiskReleased Point = "disk-released"
	Released     Point = "release-noted"
	Finished     Point = "object-deleted"
	RunRemoved   Point = "run-folder-removed"
)

// The steps of a pod with devices. A plugin or driver has just answered at DevicesAllocated, ClaimsPrepared and
// ClaimsUnprepared.
const (
	DevicesAllocated Point = "devices-allocated"
	ClaimsNoted      Point = "claims-noted"
	ClaimsPrepared   Point = "claims-prepared"
	DevicesPrepared  Point = "devices-prepared"
	ClaimsUnprepared Point = "claims-unprepared"
)

// The steps of a CSI volume. Each but the noted ones is right after the driver's answer.
const (
	StageNoted   Point = "stage-noted"
	Staged       Point = "staged"
	PublishNoted Point = "publish-noted"
	Published    Point = "published"
	Unpublished  Point = "unpublished"
	Unstaged     Point = "unstaged"
)

// The steps of an image that is pulled, and of one that is removed.
const (
	LayerBegun     Point = "layer-begun"
	LayerUnpacked  Point = "layer-unpacked"
	LayerPublished Point = "layer-published"
	ImageRecorded  Point = "image-recorded"
	ImageDropped   Point = "image-dropped"
	LayersUnlinked Point = "layers-unlinked"
)

// Starting and Ending list the points in the order in which a pod reaches them, Pulling and Removing those of an image.
var (
	Pulling  = []Point{LayerBegun, LayerUnpacked, LayerPublished, ImageRecorded}
	Removing = []Point{ImageDropped, LayersUnlinked}
	Starting = []Point{PodRecorded, SandboxNoted, ShimStarted, Linked, GroundPrepared, AttemptNoted, RootfsMounted, Created, Started}
	Ending   = []Point{Stopping, ShutDown, CleanedUp, Detached, DiskReleased, Released, Finished, RunRemoved}
)

// The steps of a disk image, each right after it was done.
const (
	DiskImageNoted     Point = "disk-image-noted"
	DiskImageAllocated Point = "disk-image-allocated"
	DiskImageFrozen    Point = "disk-image-frozen"
	DiskImageFilled    Point = "disk-image-filled"
	DiskImageMade      Point = "disk-image-made"
	DiskImageUseNoted  Point = "disk-image-use-noted"
	DiskImageAttached  Point = "disk-image-attached"
	DiskImageMounted   Point = "disk-image-mounted"
	DiskImageBound     Point = "disk-image-bound"
	DiskImageExtended  Point = "disk-image-extended"
	DiskImageGrown     Point = "disk-image-grown"
	DiskImageUnbound   Point = "disk-image-unbound"
	DiskImageUnmounted Point = "disk-image-unmounted"
	DiskImageDetached  Point = "disk-image-detached"
	DiskImageRemoved   Point = "disk-image-removed"
)

// These list the points of a disk image in their order. Only the copy of a volume in use reaches DiskImageFrozen.
// DiskImageBound and DiskImageUnbound are steps of a pod.
var (
	DiskImageMaking     = []Point{DiskImageNoted, DiskImageAllocated, DiskImageFilled, DiskImageMade}
	DiskImageCopying    = []Point{DiskImageNoted, DiskImageAllocated, DiskImageFrozen, DiskImageFilled, DiskImageMade}
	DiskImageMounting   = []Point{DiskImageUseNoted, DiskImageAttached, DiskImageMounted}
	DiskImageGrowing    = []Point{DiskImageExtended, DiskImageGrown}
	DiskImageUnmounting = []Point{DiskImageUnmounted, DiskImageDetached}
	DiskImageRemoving   = []Point{DiskImageRemoved}
)

// The last steps of a restore from a backup, each right after it was done. A restore in place does not reach RestoreMarked.
const (
	RestoreExtracted Point = "restore-extracted"
	RestoreMarked    Point = "restore-marked"
	RestoreSwapped   Point = "restore-swapped"
)
