// Package kernelfile reads the small files of /proc and of cgroups, which an idle agent reads every second.
//
// Any goroutine may call Read.
package kernelfile
