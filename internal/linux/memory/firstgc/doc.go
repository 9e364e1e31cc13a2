// Package firstgc moves the first garbage collection of a process from a heap of 4 MB to 8 MB. Importing it is enough.
//
// The initialisers of the linked libraries allocate almost 4 MB. A short command would spend a fifth of its CPU time on
// one collection just before it ends. Later collections are as usual, and GOGC overrides this package.
//
// It imports only the standard library, so Go initialises it before the large libraries.
package firstgc
