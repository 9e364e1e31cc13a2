package datadir

import "golang.org/x/sys/windows"

// Sync does nothing, because Windows documents no way to sync a directory. A power cut may therefore undo the last rename.
func Sync(string) error { return nil }

// Space returns the bytes that are free for this user on the disk of dir, and the size of that disk.
func Space(dir string) (free, size uint64, err error) {
	name, err := windows.UTF16PtrFromString(dir)
	if err == nil {
		err = windows.GetDiskFreeSpaceEx(name, &free, &size, nil)
	}
	return free, size, err
}
