// Package volumearchive writes and reads the archives of holt volume. An archive is a PAX tar file with two additions,
// which tar ignores:
//
//	a global header with the comment "holt volume 1 Filesystem" or "holt volume 1 Block"
//	the entries, sorted by name; a Block volume has the one entry volume.img
//	tar's two blocks of zeros
//	one block with "holt volume sha256:" and the hash of all earlier bytes
//
// Extended attributes and ACLs are SCHILY.xattr records, and files with holes have GNU's sparse format 1.0.
// Sockets and SELinux labels are left out. The reader also takes plain tar files, and either kind compressed by gzip.
//
// Invariants:
//
//   - Links are never followed, either on disk or in the archive. Each system call gets a descriptor and one name.
//   - A reader reports success only after it has read the archive's end, and compared the hash if the archive has one.
//   - Memory use does not depend on the amount of data. The writer keeps only the names in the directories on the current
//     path, and those of files with hard links.
//   - Time is proportional to the data. Holes are skipped, and the writer rejects what the format could only store out of
//     proportion: a path of more than 4,096 bytes, and a file with little data between very many holes. The reader accepts both.
package volumearchive
