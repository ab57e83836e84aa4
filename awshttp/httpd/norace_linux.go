//go:build !race

package httpd

const race = false
