package binary

import (
	"io/fs"
	"os"
	"reflect"
	"unsafe"

	"golang.org/x/sys/unix"
)

// pageOut asks the kernel to free the memory of an embedded file. A later read loads the content from disk again.
func pageOut(file fs.File) {
	content := embeddedContent(file)
	start := unsafe.StringData(content)
	page := os.Getpagesize()
	toBoundary := int(-uintptr(unsafe.Pointer(start)) % uintptr(page))
	if len(content) >= toBoundary+page {
		_ = unix.Madvise(unsafe.Slice(start, len(content))[toBoundary:], unix.MADV_PAGEOUT) // only advice
	}
}

// embeddedContent returns an embedded file's bytes inside the running program, or "" for any other file. It uses reflection
// because embed.FS only returns copies, and a file that may be missing cannot be embedded as a string.
func embeddedContent(file fs.File) string {
	info, _ := file.Stat() // on failure, info is nil and the result is ""
	if v := reflect.Indirect(reflect.ValueOf(info)); v.Kind() == reflect.Struct {
		if data := v.FieldByName("data"); data.Kind() == reflect.String {
			return data.String()
		}
	}
	return ""
}
