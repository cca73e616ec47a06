apiVersion: v2
name: mesh
version: 1.0.0
