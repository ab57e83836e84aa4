apiVersion: v2
name: aureole
description: A cluster of Aureole, for S3 and the other services of AWS that need no virtual machines
# "make release" sets both versions.
version: 0.0.0
appVersion: latest
