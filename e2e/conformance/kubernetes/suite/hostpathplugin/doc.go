// Command hostpathplugin stands in for the program of that name, which is not published as a Go module.
//
// With -proxy-endpoint it joins the clients of its socket to a driver that runs inside the suite. The tests of dynamic
// resource allocation and many tests of CSI work that way. Without the flag it serves the suite's own mock driver, and
// logs each call in the form that the tests read.
package main
