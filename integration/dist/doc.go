// Package dist tests what "make dist" and "make release" build, and the files in deploy.
//
// The tests install the packages by the commands of docs/how-to/install.md, in a fresh Debian that systemd-nspawn
// boots. They run the container image without Docker, in namespaces. They need root, the directory dist, and the tools
// of "integration/setup.sh dist"; "make test-long WHAT=dist" provides those. They use only the release artifacts.
package dist
