//go:build race

package httpd

const race = true
