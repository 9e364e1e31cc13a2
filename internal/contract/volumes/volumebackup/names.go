package volumebackup

import "time"

// IncludeAnnotation of a PersistentVolumeClaim excludes the claim from backups if it is "false".
const IncludeAnnotation = "volumes.holt.dev/backup"

// The annotations of a pod. Those about the command cannot change once the pod exists.
const (
	// MaxPauseAnnotation is a duration that replaces the cluster's limit on the pod's pause.
	MaxPauseAnnotation = "volumes.holt.dev/backup-max-pause"
	// CommandAnnotation is a command whose output is saved instead of a claim's files. It is a shell command, or a JSON array
	// of arguments.
	CommandAnnotation = "volumes.holt.dev/backup-command"
	// ContainerAnnotation is the container that runs the command. The default is the first container.
	ContainerAnnotation = "volumes.holt.dev/backup-container"
	// CommandVolumesAnnotation lists the pod's volumes that the command's output stands for, separated by commas. It is
	// required if the pod has more than one claim.
	CommandVolumesAnnotation = "volumes.holt.dev/backup-command-volumes"
)

const (
	// DefaultMaxPause is how long a backup may freeze a pod by default, and PauseLimit is the most that can be configured.
	DefaultMaxPause = 5 * time.Second
	PauseLimit      = time.Minute
)

// The names at the top of a restic snapshot. A snapshot has only one of them.
const (
	// DataName is the directory with a volume's files, or the file with the content of a Block volume.
	DataName = "data"
	// DumpName is the file with the output of a backup command.
	DumpName = "dump"
)
