// Command pictures takes a picture of every view of the console: in both themes, on a desktop and a phone, healthy and broken.
// All go to bin/pictures, and the manual's go to docs/pictures. Run it as root, with make console-pictures.
package main
