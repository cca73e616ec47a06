image: ""
password: none
failing: ""   # the hook event whose Job exits with code 3
hanging: ""   # the hook event whose Job never ends
stray: ""     # a hook that leaves the namespace, but only when Helm can see the cluster
graceSeconds: 1000000
