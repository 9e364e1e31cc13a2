// Package firstgc moves the first garbage collection of a process from a heap of 4 MB to 8 MB. Importing it is enough.
//
// The initializers of the linked libraries allocate almost 4 MB. A short command would spend a fifth of its CPU time on
// one collection just before it exits. Later collections are as usual, and GOGC overrides this package.
//
// It imports only the standard library, so Go initializes it before the large libraries.
package firstgc
