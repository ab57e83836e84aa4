# Settings of aureole.service. Each flag of "man aureole-serve" is a key here. After a change, run
# "systemctl restart aureole".

# One directory for each disk, in any order. Further directories must belong to the user aureole, and the unit
# must name them in ReadWritePaths= and RequiresMountsFor=.
data:
  - /var/lib/aureole

# The endpoint. 0.0.0.0:9000 serves other machines too; use TLS then.
listen: 127.0.0.1:9000

# The web console. The default is port 9003 on the host of the endpoint.
#console-listen: off

# Health and metrics, without authentication.
admin-listen: 127.0.0.1:9001

# TLS with a certificate of the server's own, or with files that the user aureole can read.
#tls-self-signed: true
#tls-cert: /etc/aureole/cert.pem
#tls-key: /etc/aureole/key.pem

#region: us-east-1
#log-format: json
