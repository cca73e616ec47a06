import tarfile

if hasattr(tarfile, "data_filter"):  # Debian 12's Python 3.11.2 has none
    tarfile.TarFile.extraction_filter = staticmethod(tarfile.data_filter)
