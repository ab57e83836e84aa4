// Package docs runs the commands of the tutorial and of the how-tos, as they are written.
//
// All "sh" blocks of a page are one script for "bash -e". The script runs on a simulated host of its own, which has no
// internet access, in a directory with a copy of examples. Comments in the page select the test environment:
//
//	(none)                       a server with simulated instances, and the variables of "aureole env"
//	<!-- test: guests -->        the same with real guests, and the tiny image
//	<!-- test: no server -->     libvirtd, but no server: the page starts its own
//	<!-- test: dist -->          the page installs packages, and "make test-long WHAT=dist" runs it
//	<!-- test: migration -->     the page needs another store, and "make test-long WHAT=migration" runs it
//	<!-- needs: docker -->       the next block is not run; also kubernetes, systemd, vault, pair, internet and ceph
package docs
