package binary

import (
	"io/fs"
	"os"
	"reflect"
	"unsafe"

	"golang.org/x/sys/unix"
)

// pageOut has the kernel free the memory of an embedded file. A later read gets the content from the disk again.
func pageOut(file fs.File) {
	content := embeddedContent(file)
	start := unsafe.StringData(content)
	page := os.Getpagesize()
	toBoundary := int(-uintptr(unsafe.Pointer(start)) % uintptr(page))
	if len(content) >= toBoundary+page {
		_ = unix.Madvise(unsafe.Slice(start, len(content))[toBoundary:], unix.MADV_PAGEOUT) // only advice
	}
}

// embeddedContent returns the bytes inside the running program, or nothing for another file. Package embed only gives
// copies of a folder's files, and a file that may be missing cannot be embedded as a string.
func embeddedContent(file fs.File) string {
	info, _ := file.Stat()
	if v := reflect.Indirect(reflect.ValueOf(info)); v.Kind() == reflect.Struct {
		if data := v.FieldByName("data"); data.Kind() == reflect.String {
			return data.String()
		}
	}
	return ""
}
