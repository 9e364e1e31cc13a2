// Package shadow keeps a shadow copy of a volume, which is a directory on the node that equals the volume at one instant.
// The caller runs Update while the pods write, freezes them, runs Finish and thaws them. It can then back up the copy at
// leisure. The copy stays as a cache for the next backup. DESIGN.md explains how changes are detected.
//
// Invariants:
//
//   - A file is skipped only if neither it nor its copy can have changed since they were last found equal.
//   - A copy whose content changes gets a new ctime, and an unchanged copy keeps its ctime. DESIGN.md lists two cases in which
//     an unchanged copy gets a new one.
//   - The source is never modified. No symlink in it is followed, and only its directories and regular files are opened.
//   - A pass may be canceled or killed at any point, and the next pass is still correct.
//   - The number of open files does not depend on the tree. Memory holds only the names in the directories on the current
//     path, and one path for each inode that has several names.
//
// The caller serializes the calls for one directory, and never modifies the copy.
package shadow
