apiVersion: v2
name: mailraft
description: A durable Redis on Raft
version: 1.5.0
appVersion: 1.5.0
kubeVersion: ">=1.31.0-0" # for the ordinals of a StatefulSet that begin at 1
