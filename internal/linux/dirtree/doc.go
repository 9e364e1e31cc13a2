// Package dirtree walks and removes directory trees that a pod has written, and that can therefore be of any depth.
// filepath.WalkDir stops at paths of 4 KiB, fs.WalkDir takes quadratic time and memory, and os.RemoveAll keeps one file
// open for each level.
//
// Invariants:
//
//   - No link below the root is followed. Each system call gets a descriptor and one name.
//   - The number of open files does not depend on the tree.
//   - A walk keeps one path in memory, and the names in the directories on that path.
package dirtree
