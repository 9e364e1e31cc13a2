apiVersion: v2
name: books
version: 1.0.0
