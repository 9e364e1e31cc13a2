package seededbugs

// Bug is one mistake.
type Bug uint8

// The mistakes, by where they are made.
const (
	_ Bug = iota // none

	// In fsm.
	SkippedPrecondition
	MapOrder
	DoubleApply
	LostEvent
	DuplicateEvent
	UncutWatch
	SnapshotLeavesOut
	RestoreKeepsOld
	WrongIndexAfterRestore

	// In server/consensus.
	StaleRead
	ReadBeforeApplied
	BarrierSkipped
	RefusedButSent
	NoCommitClamp
	HeartbeatFastPath
	OldSnapshotInstalled
	StrangersRefused
	OldLogKept
	LibraryAlone
	LostPartCounted
	SnapshotByCountOnly
	CutBeyondSnapshot
	LogCutBehindTransfer
	LeaseStaysShort
	DeathIsFalseAlarm

	// In server/consensus/disk, and in the disks of the simulator.
	VoteNotPersisted
	AckBeforeSync
	TruncationNotSynced
	SnapshotNotSynced
)

// All lists each bug with its name and effect. A rare bug shows up only once in tens of simulated hours, or never, because
// it depends on something that Holt does not do (such as the library's own batching). Such a bug has its own test instead.
var All = []struct {
	Bug  Bug
	Name string
	Does string
	Rare bool
}{
	{SkippedPrecondition, "skipped-precondition", "an update does not look at the revision that it requires", false},
	{MapOrder, "map-order", "the ops of an entry are applied in the order of a map", false},
	{DoubleApply, "double-apply", "an update in a long entry is applied twice", false},
	{LostEvent, "lost-event", "an entry of several events publishes all but the last", false},
	{DuplicateEvent, "duplicate-event", "an entry of several events publishes the last one twice", false},
	{UncutWatch, "uncut-watch", "a watch goes on over a restored snapshot as if no event were missing", false},
	{SnapshotLeavesOut, "snapshot-leaves-out", "a snapshot leaves out an object", false},
	{RestoreKeepsOld, "restore-keeps-old", "a restored snapshot leaves the objects that it does not have", false},
	{WrongIndexAfterRestore, "wrong-index-after-restore", "a restored state says that it has one entry more", false},
	{StaleRead, "stale-read", "a leader answers reads without asking whether it leads still", false},
	{ReadBeforeApplied, "read-before-applied", "a read does not wait until its index is applied", false},
	{BarrierSkipped, "barrier-skipped", "a new leader does not wait for the entries of the old one", false},
	{RefusedButSent, "refused-but-sent", "a write that was sent and timed out is said to be refused", false},
	{NoCommitClamp, "no-commit-clamp", "the library alone: a follower commits its stale tail", true},
	{HeartbeatFastPath, "heartbeat-fast-path", "the library alone: heartbeats race the main loop (hashicorp/raft#695)", true},
	{OldSnapshotInstalled, "old-snapshot-installed", "the library alone: a late copy of a snapshot turns the state back", true},
	{StrangersRefused, "strangers-refused", "the library alone: no vote for a server that a lost configuration lacks", true},
	{OldLogKept, "old-log-kept", "the library alone: an old log stays behind a snapshot (hashicorp/raft#697)", false},
	{LibraryAlone, "library-alone", "the five before, all at once", false},
	{LostPartCounted, "lost-part-counted", "a message counts as delivered although only its first part was sent", false},
	{SnapshotByCountOnly, "snapshot-by-count-only", "the bytes of the log cause no snapshot", false},
	{CutBeyondSnapshot, "cut-beyond-snapshot", "the log is cut by its bytes, whether a snapshot holds the entries or not", false},
	{LogCutBehindTransfer, "log-cut-behind-transfer", "the log is cut behind a snapshot that is still on its way", false},
	{LeaseStaysShort, "lease-stays-short", "the leader's lease does not grow with the other timeouts", true},
	{DeathIsFalseAlarm, "death-is-false-alarm", "the timeouts grow after followers were restarted", true},
	{VoteNotPersisted, "vote-not-persisted", "a vote is not written", false},
	{AckBeforeSync, "ack-before-sync", "an entry is acknowledged before it is synced", false},
	{TruncationNotSynced, "truncation-not-synced", "a cut of the log's end is not synced", false},
	{SnapshotNotSynced, "snapshot-not-synced", "the log behind a snapshot is cut before the snapshot is synced", false},
}
