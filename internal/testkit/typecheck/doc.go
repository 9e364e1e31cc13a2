// Command typecheck checks that a package would compile for other systems, without generating any machine code.
//
//	typecheck PACKAGE SYSTEM/ARCH...
//
// It checks all code of this module that the package imports, but only the declarations of other modules and of the standard
// library. That takes a few seconds for each system, while compiling takes minutes.
package main
