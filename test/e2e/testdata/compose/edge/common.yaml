services:
  base:
    image: witness:1
    environment: {INHERITED: "1"}
